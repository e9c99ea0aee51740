---
# SPDX-License-Identifier: Apache-2.0
# A standby cluster becomes the site that leads: `-e confirm_promote=<cluster_name>`. With --check it only says what it would do.
# Take `patroni_standby_cluster` out of the inventory afterwards. Nothing is done where this site leads already.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: promote_cluster

- name: Refuse while etcd takes no writes
  ansible.builtin.import_playbook: _common/check_etcd_alarms.yml

- name: One run at a time
  ansible.builtin.import_playbook: _common/lock.yml

- name: Promote the standby cluster
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  vars:
    __promote_leader: "{{ __asked_patroni.result.leader | default('') }}"
    __promote_is_standby: >-
      {{ 'standby_leader' in (__asked_patroni.result.members | default([]) | map(attribute='role')) }}
    __promote_here: "{{ inventory_hostname == __promote_leader and __promote_is_standby }}"
    __promote_upstream: "{{ __promote_config.config.standby_cluster | default({}) }}"
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  tasks:
    - name: Ask Patroni who leads
      ansible.builtin.import_tasks: _common/tasks/find_leader.yml

    - name: Refuse without a leader that can be reached, and without a confirmation
      ansible.builtin.assert:
        that:
          - __promote_leader in ansible_play_hosts
          - not __promote_is_standby or ansible_check_mode or __options.confirm_promote == cluster_plan.name
        fail_msg: >-
          Nothing was changed. The leader is '{{ __promote_leader }}'; the hosts that answer are {{ ansible_play_hosts | join(', ') }};
          confirm_promote is '{{ __options.confirm_promote }}'. This playbook makes the standby cluster take writes. Make sure that the site that
          led is off or demoted (demote_cluster.yml), then run this playbook again with: -e confirm_promote={{ cluster_plan.name }}
        quiet: true
      run_once: true

    - name: Read which server the standby follows
      holdfast.persistence.patroni_config:
        config: {}
      register: __promote_config
      when: __promote_here

    - name: Look at the other site
      when: __promote_here
      block:
        - name: Ask the server that is followed
          community.postgresql.postgresql_query:
            login_host: "{{ __promote_upstream.host }}"
            login_port: "{{ __promote_upstream.port }}"
            login_user: rewinder
            login_password: "{{ lookup('holdfast.persistence._reveal', cluster_plan.postgresql_rewind_password) }}"
            login_db: postgres
            ssl_mode: verify-full
            ca_cert: "{{ cluster_plan.ca_cert }}"
            ssl_cert: "{{ cluster_plan.tls_dir }}/postgresql.pem"
            ssl_key: "{{ cluster_plan.tls_dir }}/postgresql.pem"
            # A site that is off answers nothing at all: without this the run would hang for minutes.
            connect_params: {connect_timeout: 5}
            query: SELECT pg_is_in_recovery() AS replica, pg_last_wal_replay_lsn()::text AS position
          register: __promote_other
      rescue:
        - name: Show that the other site is silent
          ansible.builtin.debug:
            msg: >-
              {{ __promote_upstream.host }} does not answer ({{ __promote_other.msg | default('') | trim }}): the transactions that it acknowledged and did not
              send are lost, and it must not come back as a primary. Nothing was changed there.

    - name: Refuse while the other site still takes writes
      ansible.builtin.assert:
        that: not __promote_still_leads or __options.promote_beside_primary
        fail_msg: >-
          Nothing was changed. {{ __promote_upstream.host }} is a primary and takes writes, so two sites would take writes. Run demote_cluster.yml there
          first, or stop that server. If you want two independent clusters: -e promote_beside_primary=true
        quiet: true
      vars:
        __promote_still_leads: "{{ not (__promote_other.query_result[0].replica | default(true)) }}"
      when: __promote_here

    - name: Wait until all that the other site has is here
      community.postgresql.postgresql_query:
        login_unix_socket: /var/run/postgresql
        login_port: "{{ cluster_plan.ports.postgresql }}"
        login_user: postgres
        login_db: postgres
        query: SELECT pg_last_wal_replay_lsn() >= %s::pg_lsn AS caught_up, pg_last_wal_replay_lsn()::text AS position
        positional_args: ["{{ __promote_other.query_result[0].position | default('0/0', true) }}"]
      register: __promote_own
      until: __promote_own.query_result[0].caught_up
      retries: "{{ __options.promote_wait }}"
      delay: 1
      when: __promote_here and not ansible_check_mode

    - name: Promote
      holdfast.persistence.patroni_config:
        config: {standby_cluster: null}
      when: __promote_here

    - name: Wait until the new primary takes writes
      community.postgresql.postgresql_query:
        login_unix_socket: /var/run/postgresql
        login_port: "{{ cluster_plan.ports.postgresql }}"
        login_user: postgres
        login_db: postgres
        query: SELECT pg_is_in_recovery() AS replica, current_setting('transaction_read_only') AS read_only
      register: __promote_done
      until: not __promote_done.query_result[0].replica
      retries: 60
      delay: 0
      when: __promote_here and not ansible_check_mode

    - name: Tell what was done
      ansible.builtin.debug:
        msg: >-
          {{ 'Would promote' if ansible_check_mode else 'Promoted' }} {{ __promote_leader }}, which followed {{ __promote_upstream.host }}.
          Take patroni_standby_cluster out of the inventory, then run site.yml.
      when: __promote_here

    - name: Show that nothing is to do
      ansible.builtin.debug:
        msg: "{{ __promote_leader }} already leads and takes writes: nothing to do."
      when: not __promote_is_standby
      run_once: true
