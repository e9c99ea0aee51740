---
# SPDX-License-Identifier: Apache-2.0
# A single-node cluster for the adoption and standby cluster tests.
all:
  children:
    etcd:
      hosts: &hosts
        node1:
    postgresql:
      hosts: *hosts
    balancer:
      hosts: *hosts
