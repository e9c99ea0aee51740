---
# SPDX-License-Identifier: Apache-2.0
# A clone of the lab on one more host.
all:
  children:
    etcd:
      hosts: &hosts
        node4:
    postgresql:
      hosts: *hosts
    balancer:
      hosts: *hosts
