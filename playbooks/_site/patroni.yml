---
# SPDX-License-Identifier: Apache-2.0
- name: Deploy Patroni and PostgreSQL
  hosts: "postgresql{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Apply the patroni role
      ansible.builtin.import_role:
        name: holdfast.persistence.patroni
        rolespec_validate: false
      tags: [patroni]
