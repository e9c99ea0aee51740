---
# SPDX-License-Identifier: Apache-2.0
# A standby cluster of ../east.
all:
  children:
    etcd:
      hosts: &hosts
        node2:
    postgresql:
      hosts: *hosts
    balancer:
      hosts: *hosts
