---
# SPDX-License-Identifier: Apache-2.0
# pgBackRest's configuration and servers, on the PostgreSQL hosts and on the hosts of the group `backup`.
# Before PostgreSQL: the first WAL segment already finds its way. Does nothing where no repository is declared.
- name: Where backups and WAL go
  hosts: "postgresql:backup{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Apply the role pgbackrest
      ansible.builtin.import_role:
        name: holdfast.persistence.pgbackrest
        rolespec_validate: false
      tags: [pgbackrest]
