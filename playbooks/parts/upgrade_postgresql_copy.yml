---
# SPDX-License-Identifier: Apache-2.0
# A copy of the cluster in the new version, which follows the present one by logical replication while clients work. Safe to run again: what
# stands is kept, and what is missing is made.
- name: Raise the WAL level if a copy is to follow
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  vars:
    __upgrade_wanted: "{{ __upgrade_way | default('') == 'logical' and not __upgrade_stops and not ansible_check_mode }}"
    __upgrade_stops: "{{ groups['postgresql'] | map('extract', hostvars) | map(attribute='__upgrade_look') | selectattr('under_way') | length > 0 }}"
  tasks:
    - name: Know whether a copy is made
      ansible.builtin.set_fact:
        __upgrade_copying: "{{ __upgrade_wanted }}"

    # Patroni drops slots that it does not know. The module leaves this alone until the copy takes over or is given up.
    - name: Keep the slots of the copy, and raise the WAL level
      holdfast.persistence.patroni_config:
        config:
          ignore_slots: "{{ (cluster_plan.patroni.dynamic_config).ignore_slots | default([]) + [{'type': 'logical', 'plugin': 'pgoutput'}] }}"
          postgresql: {parameters: {wal_level: logical}}
      when: __upgrade_copying and inventory_hostname == __upgrade_primary

    - name: Wait until Patroni knows that the primary has to restart
      holdfast.persistence.patroni_cluster_info:
      register: __patroni_now
      until: __upgrade_primary in __patroni_now.pending_restart
      retries: 30
      delay: 1
      run_once: true
      when: __upgrade_copying and (hostvars[__upgrade_primary].__upgrade_copy_plan.plan | default({})).restarts | default(false)

- name: Restart the primary if the WAL level is new
  ansible.builtin.import_playbook: restart_primary.yml
  vars:
    __restart_ignored: []
    __restart_hold: "{{ __options.upgrade_hold }}"
    __restart_pause_timeout: "{{ __options.upgrade_pause_timeout }}"

- name: Copy the data while clients work
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  module_defaults:
    holdfast.persistence.postgresql_upgrade_copy:
      old: "{{ __upgrade_old }}"
      new: "{{ __upgrade_new }}"
      wal_dir: "{{ cluster_plan.patroni.wal_path }}"
      port: "{{ cluster_plan.ports.postgresql }}"
      beside: "{{ cluster_plan.ports.postgresql_copy }}"
  vars:
    __upgrade_leader: "{{ hostvars[__upgrade_primary] }}"
    __upgrade_source:
      host: "{{ cluster_plan.addresses[__upgrade_primary] }}"
      beside: "{{ cluster_plan.ports.postgresql_copy }}"
      port: "{{ cluster_plan.ports.postgresql }}"
      system: "{{ __upgrade_leader.__upgrade_made.state.system }}"
  tasks:
    - name: Copy
      when: __upgrade_copying
      block:
        - name: Write Patroni's configuration for the new version beside the present one
          ansible.builtin.include_role:
            name: holdfast.persistence.patroni
            tasks_from: coming.yml
          vars:
            __patroni_version: "{{ __upgrade_new.version }}"

        - name: Run an empty cluster of the new version beside the primary
          holdfast.persistence.postgresql_upgrade_copy:
            step: make
            plan: "{{ __upgrade_copy_plan.plan }}"
          register: __upgrade_made
          when: inventory_hostname == __upgrade_primary

        - name: Run a standby of the new cluster on each other host
          holdfast.persistence.postgresql_upgrade_copy:
            step: make
            plan: "{{ __upgrade_leader.__upgrade_copy_plan.plan }}"
            source: "{{ __upgrade_source }}"
          when: inventory_hostname != __upgrade_primary

        - name: Copy roles, schemas and rows
          holdfast.persistence.postgresql_upgrade_copy:
            step: copy
          when: inventory_hostname == __upgrade_primary

        # A copy takes long: one that was away for more WAL than is kept begins anew.
        - name: See that each standby follows
          holdfast.persistence.postgresql_upgrade_copy:
            step: make
            plan: "{{ __upgrade_leader.__upgrade_copy_plan.plan }}"
            source: "{{ __upgrade_source }}"
          when: inventory_hostname != __upgrade_primary

        - name: Compare both versions while clients work
          holdfast.persistence.postgresql_upgrade_copy:
            step: prove
            compare_seconds: "{{ __options.upgrade_compare_seconds }}"
          when: inventory_hostname == __upgrade_primary and __upgrade_goes

        - name: Show that the copy follows
          ansible.builtin.debug:
            msg: >-
              The copy in PostgreSQL {{ __upgrade_new.version }} has everything and follows. Clients change to it when you run the playbook without
              upgrade_action; upgrade_action=back takes it away.
          when: inventory_hostname == __upgrade_primary and __options.upgrade_action == 'copy'
