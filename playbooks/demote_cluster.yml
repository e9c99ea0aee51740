---
# SPDX-License-Identifier: Apache-2.0
# Demotes the primary site to a standby cluster. Set patroni_standby_cluster in the inventory and pass `-e confirm_demote=<cluster_name>`. Neither site
# accepts writes until you run promote_cluster.yml on the other site. Use --check for a dry run.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: demote_cluster

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Check the preconditions
  ansible.builtin.import_playbook: _common/preconditions.yml
  vars:
    __action: restart

- name: Demote the cluster to a standby
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: demote_cluster
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml
