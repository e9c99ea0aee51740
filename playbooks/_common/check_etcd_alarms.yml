---
# SPDX-License-Identifier: Apache-2.0
- name: Check that etcd accepts writes
  hosts: "etcd{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Gather facts
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster
        rolespec_validate: false

    - name: Check that etcd accepts writes
      ansible.builtin.import_role:
        name: holdfast.persistence.etcd
        tasks_from: refuse_full.yml
