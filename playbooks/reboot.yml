---
# SPDX-License-Identifier: Apache-2.0
# Performs a rolling reboot of the hosts that need one, or of all hosts with `-e reboot_force=true`. Rerun the playbook to resume after an interruption.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: reboot

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Check the preconditions
  ansible.builtin.import_playbook: _common/preconditions.yml
  vars:
    __action: roll

- name: Reboot all hosts except the primary
  hosts: &hosts "{{ ['etcd', 'postgresql', 'balancer', 'valkey', 'backup', 'monitoring'] | select('in', groups) | join(':') or 'nobody' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: reboot
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Switch over to a replica
  ansible.builtin.import_playbook: switchover.yml
  when: lookup('holdfast.persistence._stage_variables', 'reboot').needs_switchover | default(false)

- name: Reboot the former primary
  hosts: *hosts
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __operation: reboot
    __stage: primary
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml
