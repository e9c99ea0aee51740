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
    holdfast.persistence.postgresql_upgrade:
      old: "{{ __upgrade_old }}"
      new: "{{ __upgrade_new }}"
      wal_dir: "{{ cluster_plan.patroni.wal_path }}"
      port: "{{ cluster_plan.ports.postgresql }}"
    holdfast.persistence.pgbouncer_pool:
      socket: "{{ cluster_plan.pgbouncer.socket }}"
  vars:
    __upgrade_hosts: "{{ groups['postgresql'] | map('extract', hostvars) }}"
    __upgrade_leader: "{{ hostvars[__upgrade_primary] }}"
    __upgrade_leads: "{{ inventory_hostname == __upgrade_primary }}"
    __upgrade_serves: "{{ 'postgresql' in group_names }}"
    # How far the hosts are, as the module postgresql_upgrade notes it.
    __upgrade_marks: "{{ __upgrade_hosts | map(attribute='__upgrade_look') | map(attribute='state') | map(attribute='reached', default='') }}"
    __upgrade_stopped: "{{ __upgrade_marks | intersect(['stopping', 'stopped', 'ready', 'started', 'running']) | length > 0 }}"
    __upgrade_wanted: >-
      {{ __upgrade_leader.__upgrade_goes | default(false) and __upgrade_leader.__upgrade_way == 'in_place' and not __upgrade_open
         and not ansible_check_mode }}
    __upgrade_open: "{{ __upgrade_marks | intersect(['open']) | length > 0 }}"
    # Replicas whose data is built of their own files; the first of them has to follow before clients write.
    __upgrade_linked: >-
      {%- set found = [] -%}
      {%- for host in groups['postgresql'] | difference([__upgrade_primary]) if (hostvars[host].__upgrade_link | default({})).state is defined
          and not hostvars[host].__upgrade_link.state.late -%}
      {%- set _ = found.append(host) -%}
      {%- endfor -%}
      {{ found }}
    __upgrade_first: "{{ (__upgrade_linked + ['']) | first }}"
    __upgrade_needs_replica: "{{ groups['postgresql'] | length > 1 and not __options.upgrade_alone }}"
    __upgrade_replica: "{{ 'none' if not __upgrade_needs_replica else
      'streaming' if cluster_plan.patroni.synchronous_mode == 'asynchronous' else 'synchronous' }}"
  tasks:
    # No task in here runs once for all hosts: if that one failed, the others would skip what follows.
    - name: Upgrade
      when: __upgrade_wanted
      any_errors_fatal: true
      block:
        - name: Write Patroni's configuration for the new version beside the present one
          ansible.builtin.include_role:
            name: holdfast.persistence.patroni
            tasks_from: coming.yml
          vars:
            __patroni_version: "{{ __upgrade_new.version }}"
          when: __upgrade_serves and not __upgrade_stopped

        # A killed run may have left them waiting.
        - name: Resume the pools that an earlier run has paused
          holdfast.persistence.pgbouncer_pool:
            state: resumed
          when: "'balancer' in group_names and __upgrade_stopped"

        - name: Make the new cluster and write checkpoints
          holdfast.persistence.postgresql_upgrade:
            step: prepare
            lead: "{{ __upgrade_leads }}"
            plan: "{{ __upgrade_plan.plan | default({}) if __upgrade_leads else {} }}"
          when: __upgrade_serves

        - name: Keep Patroni from electing another leader
          holdfast.persistence.patroni_member:
            state: paused
          when: __upgrade_serves and not __upgrade_stopped

        - name: Pause the pools
          holdfast.persistence.pgbouncer_pool:
            state: paused
            hold: "{{ __options.upgrade_hold }}"
            pause_timeout: "{{ __options.upgrade_pause_timeout }}"
          register: __upgrade_pause
          when: "'balancer' in group_names"

        - name: Stop the primary
          holdfast.persistence.postgresql_upgrade:
            step: stop
          register: __upgrade_stop
          when: __upgrade_leads

        # Replicas first receive what the primary wrote last.
        - name: Upgrade the primary's data, and stop the replicas
          holdfast.persistence.postgresql_upgrade:
            step: "{{ 'upgrade' if __upgrade_leads else 'stop' }}"
            position: "{{ __upgrade_leader.__upgrade_stop.state.position }}"
          register: __upgrade_done
          when: __upgrade_serves

        - name: Show why the data could not be upgraded
          ansible.builtin.fail:
            msg: "pg_upgrade: {{ __upgrade_done.problem }}"
          when: __upgrade_leads and __upgrade_done.problem | default('') | length > 0

        # Now the primary's old data is still whole, and can serve again.
        - name: Refuse to continue if no replica has received everything
          ansible.builtin.assert:
            that: __upgrade_hosts | map(attribute='__upgrade_done.state.late') | reject | length > 1
            fail_msg: >-
              No replica had received everything when the primary stopped, so that each would have to copy the data. Run the playbook again when
              they are close, or let clients write on one host meanwhile (-e upgrade_alone=true).
            quiet: true
          when: __upgrade_leads and __upgrade_needs_replica

        - name: Start the new version for replicas alone
          holdfast.persistence.postgresql_upgrade:
            step: start
            lead: true
          when: __upgrade_leads

        # Passwords are in there: they pass the controller's memory alone.
        - name: Read the primary's catalogs
          ansible.builtin.slurp:
            src: /var/lib/holdfast/upgrade/catalogs.tar.gz
          register: __upgrade_catalogs
          no_log: true
          when: __upgrade_leads and __upgrade_hosts | length > 1

        - name: Build the replicas' data, and indexes whose order may have moved
          holdfast.persistence.postgresql_upgrade:
            step: "{{ 'sort' if __upgrade_leads else 'link' }}"
            catalogs: "{{ omit if __upgrade_leads else __upgrade_leader.__upgrade_catalogs.content }}"
            statistics_seconds: "{{ __options.upgrade_statistics_seconds }}"
          register: __upgrade_link
          when: __upgrade_serves

        - name: Refuse to let clients write on one host alone
          ansible.builtin.assert:
            that: __upgrade_linked | length > 0
            fail_msg: >-
              No replica has the files of the primary, so that each has to copy the data. Run the playbook again,
              or let clients write on one host meanwhile (-e upgrade_alone=true).
            quiet: true
          when: __upgrade_needs_replica

        # With forks=1 the primary would wait for a replica that nobody starts.
        - name: Start the first replica on the new data, if hosts go one at a time
          holdfast.persistence.postgresql_upgrade:
            step: start
          when: inventory_hostname == __upgrade_first and ansible_forks == 1

        - name: Start the first replica on the new data, and open the new version as soon as a replica follows
          holdfast.persistence.postgresql_upgrade:
            step: "{{ 'open' if __upgrade_leads else 'start' }}"
            replica: "{{ __upgrade_replica }}"
            patience: 60
          when: __upgrade_leads or inventory_hostname == __upgrade_first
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
            # Drivers go by the version that they are told at login.
            renew: true
          when: __upgrade_pause.pause is defined

    - name: Show that nothing was upgraded
      ansible.builtin.fail:
        msg: >-
          Nothing was upgraded, and PostgreSQL {{ __upgrade_leader.__upgrade_old.version }} serves again. The messages above name the reason.
          Remove it, then run the playbook again.
      when: __upgrade_returned | default(false)
