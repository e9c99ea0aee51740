---
# SPDX-License-Identifier: Apache-2.0
# From the last checkpoint of the old version to the first write in the new one, while the pools wait. If a step fails, the old
# version serves again. Each balancer ends its pause by itself, and no client gets into the new version before it is open.
- name: Upgrade while the pools wait
  hosts: postgresql:balancer
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
    holdfast.persistence._postgresql_upgrade:
      old: "{{ __upgrade_old }}"
      new: "{{ __upgrade_new }}"
      wal_dir: "{{ cluster_plan.patroni.wal_path }}"
      port: "{{ cluster_plan.ports.postgresql }}"
    holdfast.persistence.pgbouncer_pool:
      socket: "{{ cluster_plan.pgbouncer.socket }}"
  vars:
    __upgrade: "{{ lookup('holdfast.persistence._decide', 'postgresql_upgrade') }}"
  tasks:
    # No task in here runs once for all hosts: if that one failed, the others would skip what follows.
    - name: Upgrade
      when: "'in_place' in __upgrade.steps"
      any_errors_fatal: true
      block:
        - name: Write Patroni's configuration for the new version beside the present one
          ansible.builtin.include_role:
            name: holdfast.persistence.patroni
            tasks_from: coming.yml
          vars:
            __patroni_version: "{{ __upgrade_new.version }}"
          when: "'pause_patroni' in __upgrade.steps"

        # A killed run may have left them waiting.
        - name: Resume the pools that an earlier run has paused
          holdfast.persistence.pgbouncer_pool:
            state: resumed
          when: "'resume_earlier_pause' in __upgrade.steps"

        - name: Make the new cluster and write checkpoints
          holdfast.persistence._postgresql_upgrade:
            step: prepare
            lead: "{{ __upgrade.is_primary }}"
            plan: "{{ __upgrade.plan if __upgrade.is_primary else {} }}"
          when: "'postgresql' in group_names"

        - name: Keep Patroni from electing another leader
          holdfast.persistence.patroni_member:
            state: paused
          when: "'pause_patroni' in __upgrade.steps"

        - name: Pause the pools
          holdfast.persistence.pgbouncer_pool:
            state: paused
            hold: "{{ __options.upgrade_hold }}"
            pause_timeout: "{{ __options.upgrade_pause_timeout }}"
          register: __upgrade_pause
          when: "'balancer' in group_names"

        - name: Stop the primary
          holdfast.persistence._postgresql_upgrade:
            step: stop
          register: __upgrade_stopped
          when: __upgrade.is_primary

        # Replicas first receive what the primary wrote last.
        - name: Upgrade the primary's data, and stop the replicas
          holdfast.persistence._postgresql_upgrade:
            step: "{{ 'upgrade' if __upgrade.is_primary else 'stop' }}"
            position: "{{ __upgrade.position }}"
          register: __upgrade_upgraded
          when: "'postgresql' in group_names"

        - name: Show why the data could not be upgraded
          ansible.builtin.fail:
            msg: "pg_upgrade: {{ __upgrade_upgraded.problem }}"
          when: __upgrade.is_primary and __upgrade_upgraded.problem | default('') | length > 0

        - name: Stop if no replica has received all WAL
          ansible.builtin.fail:
            msg: >-
              No replica had received everything when the primary stopped, so each would have to copy the data. Run the playbook again when
              their lag is lower, or allow writes without a replica (-e upgrade_alone=true).
          when: "'reject_lag' in __upgrade.steps"

        - name: Start the new version for replicas alone
          holdfast.persistence._postgresql_upgrade:
            step: start
            lead: true
          when: __upgrade.is_primary

        # Passwords are in there: they pass the controller's memory alone.
        - name: Read the primary's catalogs
          ansible.builtin.slurp:
            src: /var/lib/holdfast/upgrade/catalogs.tar.gz
          register: __upgrade_catalogs
          no_log: true
          when: __upgrade.is_primary and groups['postgresql'] | length > 1

        - name: Build the replicas' data, and indexes whose order may have moved
          holdfast.persistence._postgresql_upgrade:
            step: "{{ 'sort' if __upgrade.is_primary else 'link' }}"
            catalogs: "{{ omit if __upgrade.is_primary else hostvars[__upgrade.primary].__upgrade_catalogs.content }}"
            statistics_seconds: "{{ __options.upgrade_statistics_seconds }}"
          register: __upgrade_linked
          when: "'postgresql' in group_names"

        - name: Stop if no replica could be built from local files
          ansible.builtin.fail:
            msg: >-
              No replica has the files of the primary, so each has to copy the data. Run the playbook again, or allow writes without
              a replica (-e upgrade_alone=true).
          when: "'reject_no_replica' in __upgrade.steps"

        # With forks=1 the primary would wait for a replica that nobody starts.
        - name: Start the first replica on the new data, if hosts go one at a time
          holdfast.persistence._postgresql_upgrade:
            step: start
          when: "'start_first_replica' in __upgrade.steps and ansible_forks == 1"

        - name: Start the first replica on the new data, and open the new version as soon as a replica follows
          holdfast.persistence._postgresql_upgrade:
            step: "{{ 'open' if __upgrade.is_primary else 'start' }}"
            replica: >-
              {{ 'none' if not __upgrade.needs_replica else 'streaming' if cluster_plan.patroni.synchronous_mode == 'asynchronous' else 'synchronous' }}
            patience: 60
          when: __upgrade.is_primary or 'start_first_replica' in __upgrade.steps
      rescue:
        - name: Return to the old version
          ansible.builtin.include_tasks: tasks/roll_back.yml

        - name: Note that the old version serves
          ansible.builtin.set_fact:
            __upgrade_returned: true
      # Clients wait behind the pools: these continue whether or not the upgrade came about.
      always:
        - name: Resume the pools
          holdfast.persistence.pgbouncer_pool:
            state: resumed
            # Drivers go by the version that they are told at login.
            renew: true
          when: __upgrade_pause.pause is defined

    - name: Show that nothing was upgraded
      ansible.builtin.fail:
        msg: >-
          Nothing was upgraded, and PostgreSQL {{ hostvars[__upgrade.primary].__upgrade_old.version }} serves again. The messages above name the reason.
          Remove it, then run the playbook again.
      when: __upgrade_returned | default(false)
