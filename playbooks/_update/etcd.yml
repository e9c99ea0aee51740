---
# SPDX-License-Identifier: Apache-2.0
- name: Update etcd
  hosts: etcd
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [etcd]
  roles:
    - role: holdfast.persistence.plan
  vars:
    __operation: update_etcd
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: ../_operation/tasks/main.yml
