---
# SPDX-License-Identifier: Apache-2.0
- name: Update etcd
  hosts: etcd
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [etcd]
  tasks:
    - name: Update the etcd members
      ansible.builtin.import_role:
        name: holdfast.persistence.etcd
        tasks_from: update.yml
