---
# SPDX-License-Identifier: Apache-2.0
# Rebuilds a failed host on a new machine with the same name and address: `-e replace_node_host=NAME`. The failed instances are removed from the cluster,
# and site.yml then recreates them from the surviving members.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: replace_node

- name: Check that the host can be replaced
  hosts: &managed "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [always]
  vars:
    __operation: replace_node
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Run preflight checks
  ansible.builtin.import_playbook: _common/preflight.yml

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Remove the failed Valkey nodes
  hosts: *managed
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [always]
  vars:
    __operation: replace_node
    __stage: forget
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Deploy the replacement host
  ansible.builtin.import_playbook: site.yml
