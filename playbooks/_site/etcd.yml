---
# SPDX-License-Identifier: Apache-2.0
- name: Deploy etcd
  hosts: "etcd{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Apply the etcd role
      ansible.builtin.import_role:
        name: holdfast.persistence.etcd
        rolespec_validate: false
      tags: [etcd]
