---
# SPDX-License-Identifier: Apache-2.0
- name: PostgreSQL under Patroni
  hosts: "postgresql{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Apply the role patroni
      ansible.builtin.import_role:
        name: holdfast.persistence.patroni
        rolespec_validate: false
      tags: [patroni]
