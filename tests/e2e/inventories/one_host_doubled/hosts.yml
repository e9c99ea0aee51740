---
# SPDX-License-Identifier: Apache-2.0
# A second host, which is not an etcd member. Use together with ../one_host.
all:
  children:
    postgresql:
      hosts: &hosts
        node2:
    balancer:
      hosts: *hosts
    valkey:
      hosts: *hosts
