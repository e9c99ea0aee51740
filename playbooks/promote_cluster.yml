---
# SPDX-License-Identifier: Apache-2.0
# Promotes a standby cluster: `-e confirm_promote=<cluster_name>`. Use --check for a dry run.
# Remove patroni_standby_cluster from the inventory afterward. Does nothing if this site is already the primary.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: promote_cluster

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Check the preconditions
  ansible.builtin.import_playbook: _common/preconditions.yml
  vars:
    __action: promote
    __exempt_members: "{{ groups['postgresql'] if __options.promote_allow_missing_files else [] }}"

- name: Promote the standby cluster
  hosts: "postgresql{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: promote_cluster
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml
