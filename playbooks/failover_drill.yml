---
# SPDX-License-Identifier: Apache-2.0
# Injects faults into the running cluster, and reports the downtime and the lost writes; see specs/failover_drill.yml.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: failover_drill

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Check the preconditions
  ansible.builtin.import_playbook: _common/preconditions.yml
  vars:
    __action: roll

- name: Run the failover drill
  hosts: "{{ ['postgresql', 'valkey', 'balancer', 'etcd'] | select('in', groups) | join(':') or 'nobody' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: failover_drill
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml
