---
# SPDX-License-Identifier: Apache-2.0
# The copy takes over. One process on the primary's host pauses all pools at once, and resumes them; each balancer has a timer that does so
# whatever becomes of it. If that fails, the old version serves again.
- name: Switch to the copy while the pools wait
  hosts: postgresql:balancer
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
    holdfast.persistence._postgresql_upgrade: &where
      old: "{{ __upgrade_old }}"
      new: "{{ __upgrade_new }}"
      wal_dir: "{{ cluster_plan.patroni.wal_path }}"
      port: "{{ cluster_plan.ports.postgresql }}"
    holdfast.persistence._postgresql_upgrade_copy:
      <<: *where
      beside: "{{ cluster_plan.ports.postgresql_copy }}"
    holdfast.persistence.pgbouncer_pool:
      socket: "{{ cluster_plan.pgbouncer.socket }}"
  vars:
    __upgrade: "{{ lookup('holdfast.persistence._decide', 'postgresql_upgrade') }}"
  tasks:
    # No task in here runs once for all hosts: if that one failed, the others would skip what follows.
    - name: Switch
      when: "'switch' in __upgrade.steps"
      any_errors_fatal: true
      block:
        - name: Keep Patroni from electing another leader
          holdfast.persistence.patroni_member:
            state: paused
          when: "'pause_patroni' in __upgrade.steps"

        - name: Resume the pools that an earlier run has paused
          holdfast.persistence.pgbouncer_pool:
            state: resumed
          when: "'resume_earlier_pause' in __upgrade.steps"

        - name: Set a timer on each balancer that resumes the pools
          holdfast.persistence.pgbouncer_pool:
            state: armed
            arm: 60
            hold: "{{ __options.upgrade_hold }}"
          register: __upgrade_arm
          when: "'balancer' in group_names"

        - name: Pause all pools at once, and switch
          holdfast.persistence._postgresql_upgrade_copy:
            step: switch
            lead: "{{ __upgrade.is_primary }}"
            replica: >-
              {{ 'none' if not __upgrade.needs_replica else 'streaming' if cluster_plan.patroni.synchronous_mode == 'asynchronous' else 'synchronous' }}
            patience: "{{ __options.upgrade_pause_timeout + 60 }}"
            pools: >-
              {{ {'hosts': cluster_plan.group_addresses.balancer, 'port': cluster_plan.ports.pgbouncer,
                  'password': lookup('holdfast.persistence._reveal', cluster_plan.pgbouncer_console_password), 'pause_timeout': __options.upgrade_pause_timeout}
                 if cluster_plan.groups.balancer and __upgrade.is_primary else omit }}
          register: __upgrade_switched
          when: "'postgresql' in group_names"

        - name: Stop the replicas' old version
          holdfast.persistence._postgresql_upgrade:
            step: stop
            position: "{{ __upgrade.position }}"
          when: "'stop_replica' in __upgrade.steps"

        # Where its standby was not known to Patroni in time, clients still wait for this one.
        - name: Start the first replica in the new version
          holdfast.persistence._postgresql_upgrade:
            step: start
          when: "'start_first_replica' in __upgrade.steps"

        - name: Open the new version as soon as a replica follows
          holdfast.persistence._postgresql_upgrade:
            step: open
            replica: >-
              {{ 'none' if not __upgrade.needs_replica else 'streaming' if cluster_plan.patroni.synchronous_mode == 'asynchronous' else 'synchronous' }}
            patience: 60
          when: __upgrade.is_primary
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
            renew: true
          when: __upgrade_arm.pause is defined

    - name: Tell how long clients have waited
      ansible.builtin.debug:
        msg: "Clients have waited for {{ __upgrade_switched.seconds }} s."
      when: __upgrade_switched.opened | default(false) and __upgrade.is_primary

    - name: Show that nothing was upgraded
      ansible.builtin.fail:
        msg: >-
          Nothing was upgraded, and PostgreSQL {{ hostvars[__upgrade.primary].__upgrade_old.version }} serves. The messages above name the reason.
          Remove it, then
          run the playbook again.
      when: __upgrade_returned | default(false)
