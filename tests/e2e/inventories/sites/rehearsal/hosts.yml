---
# SPDX-License-Identifier: Apache-2.0
# A careless copy of the lab's inventory: a new database host, but the same name, secrets and backup host.
all:
  children:
    etcd:
      hosts: &hosts
        node4:
    postgresql:
      hosts: *hosts
    backup:
      hosts:
        backup1:
