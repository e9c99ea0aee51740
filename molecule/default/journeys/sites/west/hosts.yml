---
# SPDX-License-Identifier: Apache-2.0
# The other site, which follows the first.
all:
  children:
    etcd:
      hosts: &hosts
        node2:
    postgresql:
      hosts: *hosts
    balancer:
      hosts: *hosts
