---
# SPDX-License-Identifier: Apache-2.0
# Another member leads; clients behind PgBouncer wait for it and see no error.
# `-e switchover_candidate=node2` names the new leader, `-e switchover_other_zone=true` wants it in another zone.
# Each balancer ends its pause by itself, so that pools resume whatever becomes of this playbook.
- name: Know what is asked for
  ansible.builtin.import_playbook: parts/contract.yml
  vars:
    __playbook: switchover

- name: Refuse while etcd takes no writes
  ansible.builtin.import_playbook: parts/refuse_etcd_full.yml

- name: One run at a time
  ansible.builtin.import_playbook: parts/lock.yml

- name: Check, choose, and shorten the stop
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  tasks:
    - name: Ask Patroni who leads
      ansible.builtin.import_tasks: tasks/ask_patroni.yml

    - name: Refuse a cluster without a leader that can be reached
      ansible.builtin.assert:
        that: __asked_patroni.result.leader | default('') in ansible_play_hosts
        fail_msg: >-
          The leader is '{{ __asked_patroni.result.leader | default('') }}'; the hosts that answer are {{ ansible_play_hosts | join(', ') }}.
          {{ __asked_patroni.errors | join('; ') }} Nothing was changed; Patroni itself replaces a lost leader.
        quiet: true
      run_once: true

    - name: Check, choose, and shorten the stop by a checkpoint
      holdfast.persistence.patroni_switchover:
        candidate: "{{ __options.switchover_candidate }}"
        maximum_lag: "{{ __options.switchover_maximum_lag }}"
        other_zone: "{{ __options.switchover_other_zone }}"
        zones: "{{ cluster_plan.patroni.zones }}"
        patience: "{{ __options.switchover_patience }}"
        prepare: true
        port: "{{ cluster_plan.ports.postgresql }}"
      register: __switchover_plan
      when: inventory_hostname == __asked_patroni.result.leader

    - name: Show which member would lead
      ansible.builtin.debug:
        msg: >-
          {{ __switchover_plan.previous_leader }} leads,
          {{ 'and stays the leader: nothing to do.' if __switchover_plan.leader == __switchover_plan.previous_leader
             else 'then ' ~ __switchover_plan.leader ~ ' leads.' ~ ('' if groups['balancer'] | default([]) else
             ' No host is in the group balancer: connections to the old leader break, because nothing pauses them.') }}
          {{ __switchover_plan.unfit | dict2items | map(attribute='key') | zip(__switchover_plan.unfit.values()) | map('join', ' ') | join('; ') }}
      when: inventory_hostname == __asked_patroni.result.leader

    - name: Keep the locks of daemons on the next leader until their holders have stopped
      holdfast.persistence.postgresql_lock_delay:
        locks: "{{ __switchover_chosen.locks }}"
        seconds: "{{ __options.switchover_lock_delay }}"
        port: "{{ cluster_plan.ports.postgresql }}"
      vars:
        __switchover_chosen: "{{ hostvars[__asked_patroni.result.leader].__switchover_plan }}"
      any_errors_fatal: true
      when:
        - __options.switchover_lock_delay > 0
        - __switchover_chosen.locks | default({}) | length > 0
        - inventory_hostname == __switchover_chosen.leader

- name: Switch over while the pools wait
  hosts: postgresql:balancer
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  vars:
    __switchover: >-
      {{ groups['postgresql'] | map('extract', hostvars) | map(attribute='__switchover_plan', default={})
         | selectattr('leader', 'defined') | first | default({'leader': '', 'previous_leader': ''}) }}
    __switchover_wanted: "{{ __switchover.leader != __switchover.previous_leader and not ansible_check_mode }}"
    __switchover_balancers: "{{ groups['balancer'] | default([]) | difference(__options.switchover_ignored_balancers) }}"
    # Those that answered a task, by what only success returns.
    __switchover_looked: >-
      {{ __switchover_balancers | map('extract', hostvars) | map(attribute='__switchover_pools', default={}) | selectattr('pools', 'defined') }}
    __switchover_armed: >-
      {{ __switchover_balancers | map('extract', hostvars) | map(attribute='__switchover_arm', default={}) | selectattr('pause', 'defined') }}
    __switchover_pauses: "{{ __switchover_balancers | map('extract', hostvars) | map(attribute='__switchover_resumed.pause') }}"
    __switchover_result: "{{ hostvars[__switchover.previous_leader].__switchover_done | default({}) }}"
    __switchover_succeeded: "{{ __switchover_result.seconds | default(0) > 0 }}"
  tasks:
    - name: Look at the pools
      holdfast.persistence.pgbouncer_info:
        socket: "{{ cluster_plan.pgbouncer.socket }}"
      register: __switchover_pools
      when: inventory_hostname in __switchover_balancers

    - name: Switch over
      when: __switchover_wanted
      block:
        - name: Set a timer on each balancer that resumes the pools
          holdfast.persistence.pgbouncer_pool:
            socket: "{{ cluster_plan.pgbouncer.socket }}"
            state: armed
            hold: "{{ __options.switchover_hold }}"
            follow:
              leader: "{{ __switchover.previous_leader }}"
              candidate: "{{ __switchover.leader }}"
              members: >-
                {{ dict(groups['postgresql'] | zip(groups['postgresql'] | map('extract', cluster_plan.addresses)
                   | map('holdfast.persistence.url', cluster_plan.ports.patroni))) }}
              ca_cert: "{{ cluster_plan.ca_cert }}"
              client_cert: "{{ cluster_plan.tls_dir }}/haproxy.pem"
          register: __switchover_arm
          when: inventory_hostname in __switchover_balancers and __switchover_looked | length == __switchover_balancers | length

        - name: Pause all pools at once and switch over
          holdfast.persistence.patroni_switchover:
            maximum_lag: "{{ __options.switchover_maximum_lag }}"
            other_zone: "{{ __options.switchover_other_zone }}"
            zones: "{{ cluster_plan.patroni.zones }}"
            candidate: "{{ __switchover.leader }}"
            pools:
              hosts: "{{ dict(__switchover_balancers | zip(__switchover_balancers | map('extract', cluster_plan.addresses))) }}"
              port: "{{ cluster_plan.ports.pgbouncer }}"
              password: "{{ lookup('holdfast.persistence.reveal', cluster_plan.pgbouncer_console_password) }}"
              pause_timeout: "{{ __options.switchover_pause_timeout }}"
            # The balancers' timers wait for a pause for 30 s.
            patience: "{{ [__options.switchover_patience, 5] | min }}"
            wait: "{{ __options.switchover_hold }}"
          register: __switchover_done
          when: >-
            inventory_hostname == __switchover.previous_leader and __switchover_armed | length == __switchover_balancers | length
      # Clients wait behind the pools: these continue whether or not the switchover came about.
      always:
        - name: Resume the pools, at once if nothing was switched
          holdfast.persistence.pgbouncer_pool:
            socket: "{{ cluster_plan.pgbouncer.socket }}"
            state: resumed
            patience: "{{ __options.switchover_hold if __switchover_succeeded else 0 }}"
          register: __switchover_resumed
          when: inventory_hostname in __switchover_balancers and __switchover_arm.pause is defined

    # Patroni may have been asked, and may finish later.
    - name: Show that the switchover was not seen to finish
      ansible.builtin.fail:
        msg: >-
          The switchover from {{ __switchover.previous_leader }} to {{ __switchover.leader }} was not seen to finish, and the pools serve again.
          The message of {{ __switchover.previous_leader }} above says why; status.yml shows who leads.
      when: __switchover_wanted and not __switchover_succeeded and __switchover_armed | length == __switchover_balancers | length
      run_once: true

    - name: Show that nothing was switched
      ansible.builtin.fail:
        msg: >-
          {{ __switchover.previous_leader }} still leads, and the pools serve again. {{ __switchover_armed | length }} of {{ __switchover_balancers | length }}
          balancers were ready ({{ __switchover_balancers | join(', ') }}); the messages above name the reason of each other one.
          To leave out a balancer that is gone for good, use -e '{"switchover_ignored_balancers": ["NAME"]}'.
      when: __switchover_wanted and not __switchover_succeeded
      run_once: true

    - name: Wait until every member follows the new leader
      holdfast.persistence.patroni_cluster_info:
        wait: 10
        expect:
          members: "{{ groups['postgresql'] }}"
        unit: patroni.service
      register: __switchover_after
      until: __switchover_after is succeeded or __switchover_after.unmet | default([]) | length == 0
      # A member whose timeline diverged is rewound by Patroni, which takes up to a minute.
      retries: 6
      delay: 0
      when: __switchover_wanted and inventory_hostname == __switchover.previous_leader

    - name: Tell what was done
      ansible.builtin.debug:
        msg:
          previous_leader: "{{ __switchover.previous_leader }}"
          leader: "{{ __switchover_after.leader }}"
          timeline: "{{ __switchover_after.timeline }}"
          switchover_seconds: "{{ __switchover_done.seconds }}"
          checkpoint_seconds: "{{ __switchover.checkpoints }}"
          pause_seconds: "{{ dict(__switchover_balancers | zip(__switchover_pauses | map(attribute='seconds'))) }}"
          resumed_by: "{{ dict(__switchover_balancers | zip(__switchover_pauses | map(attribute='reason'))) }}"
      when: __switchover_wanted and inventory_hostname == __switchover.previous_leader
