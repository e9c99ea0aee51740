---
# SPDX-License-Identifier: Apache-2.0
# Two more hosts. Use together with ../one_host.
all:
  children:
    etcd:
      hosts: &hosts
        node2:
        node3:
    postgresql:
      hosts: *hosts
    balancer:
      hosts: *hosts
    valkey:
      hosts: *hosts
