---
# SPDX-License-Identifier: Apache-2.0
# The stanza in every repository, and the proof that WAL arrives there. PostgreSQL runs.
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
