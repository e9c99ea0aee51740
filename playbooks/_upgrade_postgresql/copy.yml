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
    __upgrade: "{{ lookup('holdfast.persistence._decide', 'postgresql_upgrade') }}"
  tasks:
    # Patroni drops slots that it does not know. The module leaves this alone until the copy takes over or is given up.
    - name: Keep the slots of the copy, and raise the WAL level
      holdfast.persistence.patroni_config:
        config:
          ignore_slots: "{{ cluster_plan.patroni.dynamic.ignore_slots | default([]) + [{'type': 'logical', 'plugin': 'pgoutput'}] }}"
          postgresql: {parameters: {wal_level: logical}}
      when: "'copy' in __upgrade.steps and __upgrade.is_primary"

    - name: Wait until Patroni knows that the primary has to restart
      holdfast.persistence.patroni_cluster_info:
      register: __patroni_now
      until: __upgrade.primary in __patroni_now.pending_restart
      retries: 30
      delay: 1
      run_once: true
      when: "'await_restart' in __upgrade.steps"

- name: Restart the primary if the WAL level is new
  ansible.builtin.import_playbook: ../_common/restart_primary.yml

- name: Copy the data while clients work
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  module_defaults:
    holdfast.persistence._postgresql_upgrade_copy:
      old: "{{ __upgrade_old }}"
      new: "{{ __upgrade_new }}"
      wal_dir: "{{ cluster_plan.patroni.wal_path }}"
      port: "{{ cluster_plan.ports.postgresql }}"
      beside: "{{ cluster_plan.ports.postgresql_copy }}"
  vars:
    __upgrade: "{{ lookup('holdfast.persistence._decide', 'postgresql_upgrade') }}"
  tasks:
    - name: Copy
      when: "'copy' in __upgrade.steps"
      block:
        - name: Write Patroni's configuration for the new version beside the present one
          ansible.builtin.include_role:
            name: holdfast.persistence.patroni
            tasks_from: coming.yml
          vars:
            __patroni_version: "{{ __upgrade_new.version }}"

        - name: Run an empty cluster of the new version beside the primary
          holdfast.persistence._postgresql_upgrade_copy:
            step: make
            plan: "{{ __upgrade.plan }}"
          register: __upgrade_created
          when: __upgrade.is_primary

        - name: Run a standby of the new cluster on each other host
          holdfast.persistence._postgresql_upgrade_copy:
            step: make
            plan: "{{ __upgrade.plan }}"
            source: &source
              host: "{{ cluster_plan.addresses[__upgrade.primary] }}"
              beside: "{{ cluster_plan.ports.postgresql_copy }}"
              port: "{{ cluster_plan.ports.postgresql }}"
              system: "{{ __upgrade.copy_system }}"
          when: not __upgrade.is_primary

        - name: Copy roles, schemas and rows
          holdfast.persistence._postgresql_upgrade_copy:
            step: copy
          when: __upgrade.is_primary

        # A copy takes long: one that was away for more WAL than is kept begins anew.
        - name: See that each standby follows
          holdfast.persistence._postgresql_upgrade_copy:
            step: make
            plan: "{{ __upgrade.plan }}"
            source: *source
          when: not __upgrade.is_primary

        - name: Compare both versions while clients work
          holdfast.persistence._postgresql_upgrade_copy:
            step: prove
            compare_seconds: "{{ __options.upgrade_compare_seconds }}"
          when: "'compare' in __upgrade.steps"

        - name: Show that the copy follows
          ansible.builtin.debug:
            msg: >-
              The copy in PostgreSQL {{ __upgrade_new.version }} has everything and follows. Clients change to it when you run the playbook without
              upgrade_action; upgrade_action=back takes it away.
          when: __upgrade.is_primary and __options.upgrade_action == 'copy'
