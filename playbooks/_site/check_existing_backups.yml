---
# SPDX-License-Identifier: Apache-2.0
# Runs before Patroni is configured, because Patroni initializes a new cluster as soon as it starts on empty hosts.
- name: Check for existing backups and unfinished restores
  hosts: "postgresql{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [patroni]
  module_defaults:
    holdfast.persistence._pgbackrest_restore:
      settings: "{{ cluster_plan.patroni.restore_options }}"
  tasks:
    - name: Inspect the data directories
      holdfast.persistence._pgbackrest_restore:
        step: inspect
      register: __existing_backups

    - name: Check that Patroni can be started safely
      holdfast.persistence._pgbackrest_restore:
        step: guard
        hosts: "{{ ansible_play_hosts | map('extract', hostvars, ['__existing_backups', 'host']) }}"
        absent: "{{ groups['postgresql'] | difference(ansible_play_hosts) }}"
        new_cluster: "{{ __options.confirm_new_cluster == cluster_plan.name }}"
      run_once: true
      when: ansible_play_hosts | map('extract', hostvars, ['__existing_backups', 'is_settled']) is not all
