---
# SPDX-License-Identifier: Apache-2.0
# Reports everything that prevents the upgrade before anything stops. Sets __upgrade_old and __upgrade_new on each member.
- name: See how far an upgrade is
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  roles:
    - role: holdfast.persistence.cluster
  vars:
    __upgrade: "{{ lookup('holdfast.persistence._decide', 'postgresql_upgrade') }}"
  pre_tasks:
    - name: Refuse without a confirmation, and what can't be upgraded
      ansible.builtin.assert:
        that:
          - __options.confirm_upgrade == cluster_plan.name or ansible_check_mode or __options.upgrade_action == 'rehearse'
          - ansible_play_hosts_all | sort == groups['postgresql'] | sort
          - not __options.upgrade_version or cluster_plan.postgresql_version | int in [0, __options.upgrade_version]
          - cluster_plan.patroni.standby_cluster | length == 0
          - __options.upgrade_action != 'rehearse' or __options.upgrade_way != 'logical'
          - __options.upgrade_action != 'copy' or __options.upgrade_way != 'in_place'
        fail_msg: >-
          Nothing was changed. This playbook stops PostgreSQL of the cluster '{{ cluster_plan.name }}' for a moment and changes its data. It needs
          -e confirm_upgrade={{ cluster_plan.name }} (it is '{{ __options.confirm_upgrade }}'), every host of the group postgresql (no --limit),
          an inventory whose cluster_postgresql_version is empty or the new version (it is '{{ cluster_plan.postgresql_version }}'),
          and without patroni_standby_cluster (upgrade the site that leads, then create the other one anew).
          upgrade_action=rehearse tries the way in_place, upgrade_action=copy begins the way logical (upgrade_way is '{{ __options.upgrade_way }}').
        quiet: true
      run_once: true
  tasks:
    - name: See how far an upgrade is
      holdfast.persistence._postgresql_upgrade:
        step: inspect
      register: __upgrade_before

    - name: Require an interrupted rollback to be completed
      ansible.builtin.fail:
        msg: Nothing was changed. A rollback was interrupted. Complete it with -e upgrade_action=back -e upgrade_accept=writes.
      run_once: true
      when: "'require_rollback' in __upgrade.steps"

    - name: Resolve the inventory for the old and the new version
      holdfast.persistence._resolve:
        variables: {__postgresql_version: "{{ item | string }}"}
      loop:
        - "{{ __upgrade.recorded.old | default(cluster_plan.platform.postgresql.version) }}"
        - "{{ __upgrade.recorded.new | default(__options.upgrade_version or cluster_plan.platform.upgrade_target) }}"
      register: __upgrade_resolved

    - name: Locate the data of both versions
      ansible.builtin.set_fact:
        __upgrade_old: "{{ __upgrade_resolved.results[0].plans[inventory_hostname].patroni.installation }}"
        __upgrade_new: "{{ __upgrade_resolved.results[1].plans[inventory_hostname].patroni.installation }}"

    - name: Refuse a data directory whose name has no version
      ansible.builtin.assert:
        that: __upgrade_old.data_dir != __upgrade_new.data_dir
        fail_msg: >-
          Nothing was changed. patroni_data_dir is {{ __upgrade_old.data_dir }} for both versions: write
          {% raw %}{{ cluster_platform.postgresql.version }}{% endraw %} into it where the version stands, so that old and new data have places of their own.
        quiet: true
      when: "'begin' in __upgrade.steps"

    - name: Show that there is nothing to upgrade
      ansible.builtin.debug:
        msg: >-
          The cluster {{ cluster_plan.name }} has PostgreSQL {{ __upgrade_old.version }} already. Nothing to upgrade.
          To choose a newer version, set cluster_postgresql_version.
      run_once: true
      when: "'nothing' in __upgrade.steps"

# The backup host restores and checks with the version that the cluster has.
- name: Install the new version beside the old one
  hosts: postgresql:backup
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  vars:
    __upgrade: "{{ lookup('holdfast.persistence._decide', 'postgresql_upgrade') }}"
  tasks:
    - name: Know the cluster's variables
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster

    - name: Resolve the inventory for the new version
      holdfast.persistence._resolve:
        variables: {__postgresql_version: "{{ __upgrade.new.version | string }}"}
      register: __upgrade_resolved

    - name: Check that the new version can be installed and backed up
      ansible.builtin.include_tasks: tasks/validate_packages.yml
      when: "'install' in __upgrade.steps"

    - name: Install the packages
      ansible.builtin.include_role:
        name: holdfast.persistence.host
        tasks_from: packages.yml
      vars:
        cluster_plan: "{{ __upgrade_resolved.plans[inventory_hostname] }}"
      when: "'install' in __upgrade.steps"

    - name: Ask what the last rehearsal found
      holdfast.persistence._postgresql_upgrade_rehearsal:
        step: inspect
        version: "{{ __upgrade.new.version }}"
        bin_dir: "{{ __upgrade.new.bin_dir }}"
      register: __upgrade_rehearsed
      when: "'read_rehearsal' in __upgrade.steps"

- name: Ask both versions, Patroni and the pools
  hosts: postgresql:balancer
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
    holdfast.persistence._postgresql_upgrade: &where
      old: "{{ __upgrade_old }}"
      new: "{{ __upgrade_new }}"
      wal_dir: "{{ cluster_plan.patroni.wal_path }}"
      port: "{{ cluster_plan.ports.postgresql }}"
      accept: "{{ __options.upgrade_accept }}"
    holdfast.persistence._postgresql_upgrade_copy:
      <<: *where
      beside: "{{ cluster_plan.ports.postgresql_copy }}"
  vars:
    __upgrade: "{{ lookup('holdfast.persistence._decide', 'postgresql_upgrade') }}"
  tasks:
    - name: Find the primary
      holdfast.persistence._query:
        module: holdfast.persistence.patroni_cluster_info
        options: "{{ cluster_plan.patroni.connection }}"
        candidates:
          url: "{{ cluster_plan.patroni.urls }}"
      register: __upgrade_patroni
      run_once: true
      when: "'find_primary' in __upgrade.steps"

    - name: Judge, unless the upgrade has begun
      when: "'validate' in __upgrade.steps"
      block:
        - name: Resume the pools that a killed run has paused
          holdfast.persistence.pgbouncer_pool:
            socket: "{{ cluster_plan.pgbouncer.socket }}"
            state: resumed
          when: "'resume_stale_pause' in __upgrade.steps"

        - name: Ask Patroni whether every member follows
          holdfast.persistence._query:
            module: holdfast.persistence.patroni_cluster_info
            options: >-
              {{ cluster_plan.patroni.connection | combine({'expect': {'members': groups['postgresql'], 'maximum_lag': __options.upgrade_maximum_lag}}) }}
            candidates:
              url: "{{ cluster_plan.patroni.urls }}"
          register: __upgrade_health
          run_once: true

        - name: Ask the pools whether clients can wait
          holdfast.persistence._query:
            module: holdfast.persistence.pgbouncer_pool
            options:
              socket: "{{ cluster_plan.pgbouncer.socket }}"
              state: paused
          check_mode: true
          register: __upgrade_pools
          when: "'balancer' in group_names"

        - name: Ask both versions what prevents the upgrade in place
          holdfast.persistence._postgresql_upgrade:
            step: plan
            lead: "{{ __upgrade.is_primary }}"
          register: __upgrade_plan
          when: "'plan' in __upgrade.steps"

        - name: Ask both versions what prevents a copy
          holdfast.persistence._postgresql_upgrade_copy:
            step: plan
            lead: "{{ __upgrade.is_primary }}"
          register: __upgrade_copy_plan
          when: "'plan_copy' in __upgrade.steps"

        - name: Refuse what prevents the upgrade
          ansible.builtin.assert:
            that: __upgrade.problems | length == 0
            fail_msg: "Nothing was stopped. {{ __upgrade.problems | join('; ') }}."
            quiet: true
          run_once: true

    - name: Show the plan
      ansible.builtin.debug:
        msg: "{{ __upgrade.announcement }}"
      when: "'announce' in __upgrade.steps"
