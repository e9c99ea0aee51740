---
# SPDX-License-Identifier: Apache-2.0
# Three machines that run Valkey alone, so that the journeys of its operator take minutes.
all:
  children:
    valkey:
      hosts:
        node1:
        node2:
        node3:
