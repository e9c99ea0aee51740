---
# SPDX-License-Identifier: Apache-2.0
# The first step of every playbook. What was asked for is in __options from then on: extra variables are text, and nothing overrides them.
- name: Know what is asked for
  hosts: all
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [always]
  tasks:
    - name: Refuse variables that are not known, and give the others their types
      holdfast.persistence._contract:
        playbook: "{{ __playbook }}"
      register: __contract
      run_once: true

    - name: Keep the options for the plays
      ansible.builtin.set_fact:
        __options: "{{ __contract.options }}"
      run_once: true

    - name: Leave out the hosts that are down
      ansible.builtin.add_host:
        name: "{{ item }}"
        groups: __left_out
      loop: "{{ __contract.down }}"
      # The group exists only in memory, for this run.
      changed_when: false

    - name: Check that the host is reachable and belongs to this cluster
      holdfast.persistence._identify:
        peers: "{{ __contract.peers }}"
      when: inventory_hostname in __contract.used and __identify | default(true)

    # The preflight must see a malformed inventory first, and export_inventory.yml has none yet. A restore resolves it with the facts.
    - name: Resolve the inventory
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster
        tasks_from: resolve.yml
      when: __playbook not in ['site', 'preflight', 'export_inventory', 'restore_postgresql']
