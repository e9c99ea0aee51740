---
# SPDX-License-Identifier: Apache-2.0
# A fourth host. Used together with ../valkey.
all:
  children:
    valkey:
      hosts:
        node4:
