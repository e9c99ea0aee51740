---
# SPDX-License-Identifier: Apache-2.0
# The lab without Valkey, which keeps PostgreSQL's tests short.
all:
  children:
    etcd:
      hosts: &hosts
        node1:
        node2:
        node3:
    postgresql:
      hosts: *hosts
    balancer:
      hosts: *hosts
    backup:
      hosts:
        backup1:
