---
# SPDX-License-Identifier: Apache-2.0
- name: Deploy Valkey
  hosts: "valkey{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [valkey]
  tasks:
    - name: Apply the valkey role
      ansible.builtin.import_role:
        name: holdfast.persistence.valkey
        rolespec_validate: false
