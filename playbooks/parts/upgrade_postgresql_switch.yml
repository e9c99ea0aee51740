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
    holdfast.persistence.postgresql_upgrade: &where
      old: "{{ __upgrade_old }}"
      new: "{{ __upgrade_new }}"
      wal_dir: "{{ cluster_plan.patroni.wal_path }}"
      port: "{{ cluster_plan.ports.postgresql }}"
    holdfast.persistence.postgresql_upgrade_copy:
      <<: *where
      beside: "{{ cluster_plan.ports.postgresql_copy }}"
    holdfast.persistence.pgbouncer_pool:
      socket: "{{ cluster_plan.pgbouncer.socket }}"
  vars:
    __upgrade_hosts: "{{ groups['postgresql'] | map('extract', hostvars) }}"
    __upgrade_leader: "{{ hostvars[__upgrade_primary] }}"
    __upgrade_leads: "{{ inventory_hostname == __upgrade_primary }}"
    __upgrade_follows: "{{ 'postgresql' in group_names and not __upgrade_leads }}"
    __upgrade_marks: "{{ __upgrade_hosts | map(attribute='__upgrade_look') | map(attribute='state') | map(attribute='reached', default='') }}"
    __upgrade_wanted: >-
      {{ __upgrade_leader.__upgrade_goes | default(false) and __upgrade_leader.__upgrade_way == 'logical' and 'open' not in __upgrade_marks
         and not ansible_check_mode }}
    __upgrade_stops: "{{ __upgrade_hosts | map(attribute='__upgrade_look') | selectattr('under_way') | length > 0 }}"
    __upgrade_balancers: "{{ groups['balancer'] | default([]) }}"
    __upgrade_replica: "{{ 'none' if groups['postgresql'] | length == 1 or __options.upgrade_alone else
      'streaming' if cluster_plan.patroni.synchronous_mode == 'asynchronous' else 'synchronous' }}"
  tasks:
    # No task in here runs once for all hosts: if that one failed, the others would skip what follows.
    - name: Switch
      when: __upgrade_wanted
      any_errors_fatal: true
      block:
        - name: Keep Patroni from electing another leader
          holdfast.persistence.patroni_member:
            state: paused
          when: "'postgresql' in group_names and not __upgrade_stops"

        - name: Resume the pools that an earlier run has paused
          holdfast.persistence.pgbouncer_pool:
            state: resumed
          when: "'balancer' in group_names and __upgrade_stops"

        - name: Set a timer on each balancer that resumes the pools
          holdfast.persistence.pgbouncer_pool:
            state: armed
            arm: 60
            hold: "{{ __options.upgrade_hold }}"
          register: __upgrade_arm
          when: "'balancer' in group_names"

        - name: Pause all pools at once, and switch
          holdfast.persistence.postgresql_upgrade_copy:
            step: switch
            lead: "{{ __upgrade_leads }}"
            replica: "{{ __upgrade_replica }}"
            patience: "{{ __options.upgrade_pause_timeout + 60 }}"
            pools: >-
              {{ {'hosts': dict(__upgrade_balancers | zip(__upgrade_balancers | map('extract', cluster_plan.addresses))), 'port': cluster_plan.ports.pgbouncer,
                  'password': lookup('holdfast.persistence.reveal', cluster_plan.pgbouncer_console_password), 'pause_timeout': __options.upgrade_pause_timeout}
                 if __upgrade_balancers and __upgrade_leads else omit }}
          register: __upgrade_switch
          when: "'postgresql' in group_names"

        - name: Stop the replicas' old version
          holdfast.persistence.postgresql_upgrade:
            step: stop
            position: "{{ __upgrade_leader.__upgrade_switch.state.position }}"
          when: __upgrade_follows

        # Where its standby was not known to Patroni in time, clients still wait for this one.
        - name: Start the first replica in the new version
          holdfast.persistence.postgresql_upgrade:
            step: start
          when: inventory_hostname == (groups['postgresql'] | difference([__upgrade_primary]) + ['']) | first

        - name: Open the new version as soon as a replica follows
          holdfast.persistence.postgresql_upgrade:
            step: open
            replica: "{{ __upgrade_replica }}"
            patience: 60
          when: __upgrade_leads
      rescue:
        - name: Return to the old version
          ansible.builtin.include_tasks: ../tasks/return_to_old_version.yml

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
        msg: "Clients have waited for {{ __upgrade_switch.seconds }} s."
      when: __upgrade_switch.opened | default(false) and __upgrade_leads

    - name: Show that nothing was upgraded
      ansible.builtin.fail:
        msg: >-
          Nothing was upgraded, and PostgreSQL {{ __upgrade_leader.__upgrade_old.version }} serves. The messages above name the reason. Remove it, then
          run the playbook again.
      when: __upgrade_returned | default(false)
