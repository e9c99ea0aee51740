---
# SPDX-License-Identifier: Apache-2.0
# One host, without a backup host. The tests add an object store.
all:
  children:
    etcd:
      hosts: &hosts
        node1:
    postgresql:
      hosts: *hosts
    balancer:
      hosts: *hosts
    valkey:
      hosts: *hosts
