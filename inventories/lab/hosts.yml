---
# SPDX-License-Identifier: Apache-2.0
# The lab: three converged machines and a backup host, in truth containers with systemd on this machine.
# `make lab` makes them; HOLDFAST_LAB (default: holdfast) is the prefix of their names on the engine.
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
    valkey:
      hosts: *hosts
    backup:
      hosts:
        backup1:
