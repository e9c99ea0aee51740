---
# SPDX-License-Identifier: Apache-2.0
# The lab consists of three converged hosts and a backup host, running as local systemd containers.
# `make lab` creates them. HOLDFAST_LAB (default: holdfast) sets the container name prefix.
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
