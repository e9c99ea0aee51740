---
# SPDX-License-Identifier: Apache-2.0
# What prevents an upgrade, all at once and before anything stops. Leaves on each PostgreSQL host __upgrade_old and __upgrade_new, __upgrade_primary,
# __upgrade_way, __upgrade_begins, whether there is something to prepare, and __upgrade_goes, whether clients change to the new version.
- name: See how far an upgrade is
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  roles:
    - role: holdfast.persistence.cluster
  vars:
    __upgrade_looks: "{{ groups['postgresql'] | map('extract', hostvars) | map(attribute='__upgrade_look') }}"
    __upgrade_states: "{{ __upgrade_looks | map(attribute='state') | select }}"
    # An upgrade under way says itself between which versions it is, and so do a copy that follows, and one whose data is kept.
    __upgrade_noted: >-
      {{ (__upgrade_looks | selectattr('under_way') | map(attribute='state')
          + __upgrade_states | selectattr('way', 'defined') | rejectattr('reached', 'equalto', 'done')
          + (__upgrade_states if __options.upgrade_action in ['back', 'cleanup'] else []) + [{}]) | first }}
  pre_tasks:
    - name: Refuse without a confirmation, and what can't be upgraded
      ansible.builtin.assert:
        that:
          - __options.confirm_upgrade == cluster_plan.name or ansible_check_mode or __options.upgrade_action == 'rehearse'
          - ansible_play_hosts_all | sort == groups['postgresql'] | sort
          - cluster_plan.postgresql_version | default('', true) | string | length == 0
          - cluster_plan.patroni.standby_cluster | length == 0
          - __options.upgrade_action != 'rehearse' or __options.upgrade_way != 'logical'
          - __options.upgrade_action != 'copy' or __options.upgrade_way != 'in_place'
        fail_msg: >-
          Nothing was changed. This playbook stops PostgreSQL of the cluster '{{ cluster_plan.name }}' for a moment and changes its data. It needs
          -e confirm_upgrade={{ cluster_plan.name }} (it is '{{ __options.confirm_upgrade }}'), every host of the group postgresql (no --limit),
          an inventory without cluster_postgresql_version (it is '{{ cluster_plan.postgresql_version }}'; the hosts note the version themselves),
          and without patroni_standby_cluster (upgrade the site that leads, then create the other one anew).
          upgrade_action=rehearse tries the way in_place, upgrade_action=copy begins the way logical (upgrade_way is '{{ __options.upgrade_way }}').
        quiet: true
      run_once: true
  tasks:
    - name: See how far an upgrade is
      holdfast.persistence.postgresql_upgrade:
        step: look
      register: __upgrade_look

    - name: Resolve the inventory for the old and the new version
      holdfast.persistence.resolve:
        variables: {cluster_postgresql_version: "{{ item | string }}"}
      loop:
        - "{{ __upgrade_noted.old | default(cluster_plan.platform.postgresql.version) }}"
        - "{{ __upgrade_noted.new | default(__options.upgrade_version or cluster_platforms[cluster_plan.release].postgresql.version) }}"
      register: __upgrade_resolved

    - name: Locate the data of both versions
      ansible.builtin.set_fact:
        __upgrade_old: "{{ __upgrade_resolved.results[0].plans[inventory_hostname].patroni.installation }}"
        __upgrade_new: "{{ __upgrade_resolved.results[1].plans[inventory_hostname].patroni.installation }}"

    - name: Know whether there is something to upgrade
      ansible.builtin.set_fact:
        __upgrade_begins: "{{ __options.upgrade_action in ['upgrade', 'copy'] and __upgrade_old.version != __upgrade_new.version }}"
        __upgrade_goes: "{{ __options.upgrade_action == 'upgrade' and __upgrade_old.version != __upgrade_new.version }}"

    - name: Refuse a data directory whose name has no version
      ansible.builtin.assert:
        that: __upgrade_old.data_dir != __upgrade_new.data_dir
        fail_msg: >-
          Nothing was changed. patroni_data_dir is {{ __upgrade_old.data_dir }} for both versions: write
          {% raw %}{{ cluster_platform.postgresql.version }}{% endraw %} into it where the version stands, so that old and new data have places of their own.
        quiet: true
      when: __upgrade_begins

    - name: Show that there is nothing to upgrade
      ansible.builtin.debug:
        msg: "The cluster {{ cluster_plan.name }} has PostgreSQL {{ __upgrade_old.version }} already. Nothing to upgrade."
      run_once: true
      when: __options.upgrade_action in ['upgrade', 'copy'] and not __upgrade_begins

# The backup host restores and checks with the version that the cluster has.
- name: Install the new version beside the old one
  hosts: postgresql:backup
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  vars:
    __upgrade_host: "{{ hostvars[groups['postgresql'] | first] }}"
    # Then every host has the packages, and clients may be without a server until this run is through.
    __upgrade_interrupted: "{{ groups['postgresql'] | map('extract', hostvars) | selectattr('__upgrade_look.under_way') | length > 0 }}"
  tasks:
    - name: Know the cluster's variables
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster

    - name: Resolve the inventory for the new version
      holdfast.persistence.resolve:
        variables: {cluster_postgresql_version: "{{ __upgrade_host.__upgrade_new.version | string }}"}
      register: __upgrade_resolved

    - name: Install the packages
      ansible.builtin.include_role:
        name: holdfast.persistence.host
        tasks_from: packages.yml
      vars:
        cluster_plan: "{{ __upgrade_resolved.plans[inventory_hostname] }}"
      when: __upgrade_host.__upgrade_begins and not __upgrade_interrupted or __options.upgrade_action == 'rehearse' and 'backup' in group_names

    - name: Ask what the last rehearsal found
      holdfast.persistence.postgresql_upgrade_rehearsal:
        step: look
        version: "{{ __upgrade_host.__upgrade_new.version }}"
        bin_dir: "{{ __upgrade_host.__upgrade_new.bin_dir }}"
      register: __upgrade_rehearsed
      when: __upgrade_host.__upgrade_goes and not __upgrade_interrupted and inventory_hostname in (groups['backup'] | default([]))[:1]

- name: Ask both versions, Patroni and the pools
  hosts: postgresql:balancer
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
    holdfast.persistence.postgresql_upgrade: &where
      old: "{{ __upgrade_old }}"
      new: "{{ __upgrade_new }}"
      wal_dir: "{{ cluster_plan.patroni.wal_path }}"
      port: "{{ cluster_plan.ports.postgresql }}"
      accept: "{{ __options.upgrade_accept }}"
    holdfast.persistence.postgresql_upgrade_copy:
      <<: *where
      beside: "{{ cluster_plan.ports.postgresql_copy }}"
  vars:
    __upgrade_hosts: "{{ groups['postgresql'] | map('extract', hostvars) }}"
    __upgrade_wanted: "{{ (__upgrade_hosts | first).__upgrade_begins }}"
    __upgrade_begun: "{{ __upgrade_hosts | map(attribute='__upgrade_look') | selectattr('under_way') | map(attribute='state') }}"
    # Who led when the upgrade began; then nobody may answer any more.
    __upgrade_led: >-
      {%- for host in groups['postgresql'] if hostvars[host].__upgrade_look.state.primary | default(false) and hostvars[host].__upgrade_look.under_way -%}
      {{ host }}
      {%- else -%}
      {{ __asked_patroni.result.leader | default('') }}
      {%- endfor -%}
    # A copy that follows is the way already.
    __upgrade_copies: >-
      {{ __upgrade_hosts | map(attribute='__upgrade_look') | map(attribute='state') | selectattr('way', 'defined')
         | rejectattr('reached', 'equalto', 'done') | length > 0 }}
    # The next steps pause Patroni and the pools, and a run that was killed there has left them so.
    __upgrade_prepared: "{{ 'prepared' in __upgrade_hosts | map(attribute='__upgrade_look.state.reached', default='') }}"
    __upgrade_asked: >-
      {{ 'logical' if __options.upgrade_action == 'copy' or __upgrade_copies and __options.upgrade_way == 'auto' else __options.upgrade_way }}
    __upgrade_found: >-
      {%- set found = {'in_place': [], 'logical': [], 'both': []} -%}
      {%- for host in ansible_play_hosts_all -%}
      {%- for way, answer in [('in_place', '__upgrade_plan'), ('logical', '__upgrade_copy_plan')] -%}
      {%- for problem in (hostvars[host][answer] | default({})).problems | default([]) -%}
      {%- set _ = found[way].append(host ~ ': ' ~ problem) -%}
      {%- endfor -%}
      {%- endfor -%}
      {%- for problem in (hostvars[host].__upgrade_pools | default({})).errors | default([]) -%}
      {%- set _ = found.both.append(host ~ ': ' ~ problem) -%}
      {%- endfor -%}
      {%- endfor -%}
      {%- set _ = found.both.extend([] if __upgrade_patroni.answered_by | default('') else __upgrade_patroni.errors | default([])) -%}
      {%- if __asked_patroni.result.paused | default(false) and not __upgrade_prepared -%}
      {%- set _ = found.both.append('Patroni is paused: resume it (patronictl resume) once whoever paused it is done') -%}
      {%- endif -%}
      {{ found }}
    # The way logical needs no rehearsal: its copy is one, and is compared before clients wait.
    __upgrade_unrehearsed: >-
      {%- set problem = hostvars[groups['backup'] | first].__upgrade_rehearsed.problem | default('') if groups['backup'] | default([])
                        else 'no host is in the group backup, on which the upgrade could be rehearsed' -%}
      {%- set in_place = __upgrade_asked == 'in_place' or __upgrade_asked == 'auto' and not __upgrade_found.in_place -%}
      {{ [problem ~ ': run this playbook with -e upgrade_action=rehearse first, or go without by -e upgrade_accept=rehearsal']
         if problem and in_place and 'rehearsal' not in __options.upgrade_accept else [] }}
    # Where neither way is possible, all that prevents them is told. A check shows its plan without a rehearsal, too.
    __upgrade_problems: >-
      {{ __upgrade_found.both + ((__upgrade_found.in_place + __upgrade_found.logical) | unique
         if __upgrade_found.logical or __upgrade_asked == 'in_place' else []) + ([] if ansible_check_mode else __upgrade_unrehearsed) }}
  tasks:
    - name: Ask Patroni who leads
      ansible.builtin.import_tasks: ../tasks/ask_patroni.yml
      when: __upgrade_wanted or __options.upgrade_action == 'back'

    - name: Know who leads
      ansible.builtin.set_fact:
        __upgrade_primary: "{{ __upgrade_led }}"
      when: __upgrade_wanted or __options.upgrade_action == 'back'

    - name: Judge, unless the upgrade has begun
      when: __upgrade_wanted and __upgrade_begun | length == 0
      block:
        - name: Resume the pools that a killed run has paused
          holdfast.persistence.pgbouncer_pool:
            socket: "{{ cluster_plan.pgbouncer.socket }}"
            state: resumed
          when: "'balancer' in group_names and __upgrade_prepared"

        - name: Ask Patroni whether every member follows
          holdfast.persistence.ask:
            module: holdfast.persistence.patroni_cluster_info
            options: "{{ cluster_plan.patroni.connection | combine({'expect': {'members': groups['postgresql'], 'maximum_lag': __options.upgrade_maximum_lag}}) }}"
            candidates:
              url: "{{ cluster_plan.patroni.urls }}"
          register: __upgrade_patroni
          run_once: true

        - name: Ask the pools whether clients can wait
          holdfast.persistence.ask:
            module: holdfast.persistence.pgbouncer_pool
            options:
              socket: "{{ cluster_plan.pgbouncer.socket }}"
              state: paused
          check_mode: true
          register: __upgrade_pools
          when: "'balancer' in group_names"

        - name: Ask both versions what prevents the upgrade in place
          holdfast.persistence.postgresql_upgrade:
            step: plan
            lead: "{{ inventory_hostname == __upgrade_primary }}"
          register: __upgrade_plan
          when: "'postgresql' in group_names and __upgrade_asked != 'logical'"

        - name: Ask both versions what prevents a copy
          holdfast.persistence.postgresql_upgrade_copy:
            step: plan
            lead: "{{ inventory_hostname == __upgrade_primary }}"
          register: __upgrade_copy_plan
          when: "'postgresql' in group_names and (__upgrade_asked == 'logical' or __upgrade_asked == 'auto' and __upgrade_found.in_place | length > 0)"

        - name: Refuse what prevents the upgrade
          ansible.builtin.assert:
            that: __upgrade_problems | length == 0
            fail_msg: "Nothing was stopped. {{ __upgrade_problems | join('; ') }}."
            quiet: true
          run_once: true

    - name: Know by which way
      ansible.builtin.set_fact:
        __upgrade_way: "{{ 'logical' if __upgrade_asked == 'logical' or __upgrade_found.in_place | length > 0 else 'in_place' }}"
      when: __upgrade_wanted

    - name: Show what will be done in place
      ansible.builtin.debug:
        msg: >-
          {{ inventory_hostname }} leads, and is upgraded from PostgreSQL {{ __upgrade_old.version }} to {{ __upgrade_new.version }};
          replicas are built of their own files.
          {{ 'Clients wait for about ' ~ (__upgrade_plan.plan.seconds | round | int) ~ ' s. ' ~ (__upgrade_plan.plan.moved | length)
             ~ ' indexes are sorted anew before clients write. With -e upgrade_way=logical clients wait for about 5 s, after all data was copied.'
             if __upgrade_plan.plan
             else 'The new version is not installed yet: without --check it is installed, and both are asked before anything stops.' }}
          {{ 'Without --check this is refused, as ' ~ __upgrade_unrehearsed[0] ~ '.' if __upgrade_unrehearsed else '' }}
          {{ '' if groups['balancer'] | default([]) else 'No host is in the group balancer: connections break, because nothing pauses them.' }}
      when: __upgrade_wanted and __upgrade_plan.plan is defined and __upgrade_way == 'in_place'

    - name: Show what will be done by logical replication
      ansible.builtin.debug:
        msg: >-
          {{ inventory_hostname }} leads, and is copied from PostgreSQL {{ __upgrade_old.version }} to {{ __upgrade_new.version }} while clients work.
          {{ (__copy_plan.bytes | human_readable) ~ ' take about ' ~ ((__copy_plan.copying / 60) | round(0, 'ceil') | int)
             ~ ' min. Then clients wait for about ' ~ (__copy_plan.stop | round | int) ~ ' s. '
             ~ 'Until then change no schema: a database whose schema changes is copied anew.'
             if __copy_plan
             else 'The new version is not installed yet: without --check it is installed, and both are asked before anything begins.' }}
          {{ 'PostgreSQL restarts first while the pools wait, because wal_level has to be logical.' if __copy_plan.restarts | default(false) else '' }}
          {{ 'Tables without a key, whose changes take longer: ' ~ (__copy_plan.keyless | join(', ')) ~ '.' if __copy_plan.keyless | default([]) else '' }}
          {{ 'It is not possible in place: ' ~ (__upgrade_found.in_place | join('; ')) ~ '.' if __upgrade_found.in_place else '' }}
          {{ '' if groups['balancer'] | default([]) else 'No host is in the group balancer: connections break, because nothing pauses them.' }}
      vars:
        __copy_plan: "{{ __upgrade_copy_plan.plan }}"
      when: __upgrade_wanted and __upgrade_copy_plan.plan is defined
