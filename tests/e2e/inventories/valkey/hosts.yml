---
# SPDX-License-Identifier: Apache-2.0
# Three hosts that run only Valkey, which keeps its tests short.
all:
  children:
    valkey:
      hosts:
        node1:
        node2:
        node3:
