---
# SPDX-License-Identifier: Apache-2.0
# First play of every playbook. Typed values are stored in __options, because extra variables arrive as strings and cannot be overridden.
- name: Validate playbook variables
  hosts: all
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [always]
  vars:
    # If the playbook is imported under a false condition, Ansible still evaluates delegate_to, and needs the loop for that.
    __store_hosts: "{{ __playbook_spec.store_hosts | default([]) }}"
  tasks:
    - name: Validate variable names and types
      holdfast.persistence._playbook_spec:
        playbook: "{{ __playbook }}"
      register: __playbook_spec
      run_once: true

    - name: Store the validated options
      ansible.builtin.set_fact:
        __options: "{{ __playbook_spec.options }}"
      run_once: true

    - name: Exclude the hosts that are down
      ansible.builtin.add_host:
        name: "{{ item }}"
        groups: __left_out
      loop: "{{ __playbook_spec.down }}"
      # The group exists only in memory, for this run.
      changed_when: false

    - name: Prepare to reach the lock hosts that --limit excludes
      ansible.builtin.import_tasks: tasks/prepare_delegation.yml
      vars:
        __find_candidates: "{{ __store_hosts | difference(ansible_play_hosts) }}"

    - name: Check that the host is reachable and belongs to this cluster
      holdfast.persistence._verify_cluster_identity:
        checks: "{{ __playbook_spec.identity_checks }}"
        peers: "{{ __playbook_spec.peers }}"
      when: inventory_hostname in __playbook_spec.used and __verify_identity | default(true)

    # The first host also reads the copies on the lock hosts that --limit excludes.
    - name: Read the copies of the secret store
      holdfast.persistence._secret_store:
        step: fetch
      delegate_to: "{{ item }}"
      loop: >-
        {{ __store_hosts | intersect([inventory_hostname])
           + (__store_hosts | difference(ansible_play_hosts) if inventory_hostname == ansible_play_hosts[0] else []) }}

    - name: Open the secret store
      holdfast.persistence._secret_store:
        step: open
      run_once: true
      when: not __playbook_spec.is_store_open

    - name: Leave the inventory to be resolved later
      ansible.builtin.meta: end_play
      when: __playbook_spec.resolves_later

    - name: Resolve the inventory
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster
        tasks_from: resolve.yml
