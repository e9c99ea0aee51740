---
# SPDX-License-Identifier: Apache-2.0
# One site, as small as it gets: the journeys of two sites and of adoption need no more.
all:
  children:
    etcd:
      hosts: &hosts
        node1:
    postgresql:
      hosts: *hosts
    balancer:
      hosts: *hosts
