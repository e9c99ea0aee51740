---
# SPDX-License-Identifier: Apache-2.0
# Scales out the lab by adding one host to every component. etcd needs an odd number of members, so the backup host becomes
# the fifth. Use together with inventories/lab.
all:
  children:
    etcd:
      hosts:
        node4:
        backup1:
    postgresql:
      hosts: &new
        node4:
    balancer:
      hosts: *new
    valkey:
      hosts: *new
