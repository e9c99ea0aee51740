---
# SPDX-License-Identifier: Apache-2.0
# Creates the stanza in every repository and verifies WAL archiving. PostgreSQL must be running.
- name: Create the stanza and verify archiving
  hosts: "backup:postgresql{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [pgbackrest]
  tasks:
    - name: Create the stanza and verify archiving
      ansible.builtin.import_role:
        name: holdfast.persistence.pgbackrest
        tasks_from: stanza.yml
