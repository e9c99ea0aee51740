---
# SPDX-License-Identifier: Apache-2.0
# A standalone server to adopt. Used together with ../east.
all:
  children:
    standalone:
      hosts:
        old1:
