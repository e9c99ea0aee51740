---
# SPDX-License-Identifier: Apache-2.0
# What an operator adds to the lab's inventory in order to grow: one more host in every tier. etcd wants an odd number, so the backup
# host becomes its fifth member. Used beside inventories/lab.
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
