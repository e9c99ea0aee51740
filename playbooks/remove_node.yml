---
# SPDX-License-Identifier: Apache-2.0
# Removes a host, or one of its components, from the cluster; see specs/remove_node.yml.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: remove_node
    # The inventory that would remain is validated before any host is contacted.
    __verify_identity: false

- name: Check that the inventory remains valid without the host
  hosts: all
  gather_facts: false
  strategy: ansible.builtin.linear
  tags: [always]
  vars:
    __operation: remove_node
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

    - name: Validate the inventory that would remain after the removal
      holdfast.persistence._preflight:
        skip_rules: "{{ preflight_skip_rules | default([]) }}"
        details: false
        leaving_host: "{{ remove_node_host }}"
      run_once: true

- name: Check that the hosts belong to this cluster
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: remove_node

- name: Verify the backup passphrases and check for other clusters
  ansible.builtin.import_playbook: _common/check_destinations.yml
  vars:
    __leaving_host: "{{ __options.remove_node_host }}"
  tags: [always]

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Check the preconditions
  ansible.builtin.import_playbook: _common/preconditions.yml
  vars:
    __action: "{{ 'stop' if remove_node_host in groups['postgresql'] | default([]) else 'reconfigure' }}"
  tags: [patroni]

- name: Check that the host can be removed safely
  hosts: &managed "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [always]
  vars:
    __operation: remove_node
    __stage: check
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Remove the host from the Valkey cluster
  hosts: "valkey:!{{ remove_node_host | default('nobody', true) }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [valkey]
  tasks:
    - name: Move slots and replicas to the remaining hosts, then remove the drained Valkey nodes
      ansible.builtin.include_role:
        name: holdfast.persistence.valkey
        rolespec_validate: false
      when: lookup('holdfast.persistence._stage_variables', 'remove_node').moves_slots

- name: Switch over to another member
  ansible.builtin.import_playbook: switchover.yml
  tags: [patroni]
  when: lookup('holdfast.persistence._stage_variables', 'remove_node').needs_switchover | default(false)

- name: Remove the host's services
  hosts: *managed
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [always]
  vars:
    __operation: remove_node
    __stage: remove
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Reconfigure the remaining hosts
  ansible.builtin.import_playbook: _remove_node/reconfigure.yml
