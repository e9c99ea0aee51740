---
# SPDX-License-Identifier: Apache-2.0
# The site that leads follows another one: `-e confirm_demote=<cluster_name>`, with `patroni_standby_cluster` in the inventory.
# Nobody takes writes from then on, until promote_cluster.yml of the other site. With --check it only says what it would do.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: demote_cluster

- name: Refuse while etcd takes no writes
  ansible.builtin.import_playbook: _common/check_etcd_alarms.yml

- name: One run at a time
  ansible.builtin.import_playbook: _common/lock.yml

- name: Demote the cluster to a standby
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  vars:
    __demote_leader: "{{ __asked_patroni.result.leader | default('') }}"
    __demote_is_standby: >-
      {{ 'standby_leader' in (__asked_patroni.result.members | default([]) | map(attribute='role')) }}
    __demote_here: "{{ inventory_hostname == __demote_leader and not __demote_is_standby }}"
    __demote_upstream: "{{ {'port': cluster_plan.ports.postgresql} | combine(cluster_plan.patroni.standby_cluster) }}"
  tasks:
    - name: Ask Patroni who leads
      ansible.builtin.import_tasks: _common/tasks/find_leader.yml

    - name: Refuse without a leader, without somebody to follow, and without a confirmation
      ansible.builtin.assert:
        that:
          - __demote_leader in ansible_play_hosts
          - __demote_is_standby or __demote_upstream.host is defined
          - __demote_is_standby or ansible_check_mode or __options.confirm_demote == cluster_plan.name
        fail_msg: >-
          Nothing was changed. The leader is '{{ __demote_leader }}'; the hosts that answer are {{ ansible_play_hosts | join(', ') }};
          patroni_standby_cluster.host is '{{ __demote_upstream.host | default('') }}', confirm_demote '{{ __options.confirm_demote }}'.
          This playbook ends all writes of the cluster '{{ cluster_plan.name }}'.
          Declare in patroni_standby_cluster which server the cluster is to follow, then run
          the playbook again with: -e confirm_demote={{ cluster_plan.name }}
        quiet: true
      run_once: true

    - name: Look at the own server
      community.postgresql.postgresql_query:
        login_unix_socket: /var/run/postgresql
        login_port: "{{ cluster_plan.ports.postgresql }}"
        login_user: postgres
        login_db: postgres
        query: >-
          SELECT (SELECT system_identifier::text FROM pg_control_system()) AS system, pg_current_wal_lsn()::text AS position,
          substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8) AS timeline
      register: __demote_own
      when: __demote_here

    - name: Look at the server that will be followed
      when: __demote_here
      module_defaults:
        community.postgresql.postgresql_query:
          login_host: "{{ __demote_upstream.host }}"
          login_port: "{{ __demote_upstream.port }}"
          login_user: rewinder
          login_password: "{{ lookup('holdfast.persistence._reveal', cluster_plan.postgresql_rewind_password) }}"
          login_db: postgres
          ssl_mode: verify-full
          ca_cert: "{{ cluster_plan.ca_cert }}"
          ssl_cert: "{{ cluster_plan.tls_dir }}/postgresql.pem"
          ssl_key: "{{ cluster_plan.tls_dir }}/postgresql.pem"
          connect_params: {connect_timeout: 5}
      block:
        - name: Read the identity of the server that is followed
          community.postgresql.postgresql_query:
            query: >-
              SELECT (SELECT system_identifier::text FROM pg_control_system()) AS system, pg_is_in_recovery() AS replica,
              CASE WHEN NOT pg_is_in_recovery() THEN substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8) END AS timeline
          register: __demote_other

        - name: Refuse to follow a stranger
          ansible.builtin.assert:
            that: __demote_own.query_result[0].system == __demote_other.query_result[0].system
            fail_msg: >-
              Nothing was changed. {{ __demote_upstream.host }} belongs to the database system {{ __demote_other.query_result[0].system }}, allowed
              is only this cluster's, {{ __demote_own.query_result[0].system }}: correct patroni_standby_cluster.
            quiet: true

        # Each chose the number by itself, when both sites were promoted apart: pg_rewind takes them for one history.
        - name: Refuse to follow another history of the same number
          ansible.builtin.assert:
            that: __demote_other.query_result[0].timeline != __demote_own.query_result[0].timeline
            fail_msg: >-
              Nothing was changed. Both this site and {{ __demote_upstream.host }} lead, each on a timeline
              {{ __demote_own.query_result[0].timeline }} of its own, so this site cannot follow. Save the data that only this site has, then rebuild
              the site as a standby: destroy.yml and site.yml with this inventory.
            quiet: true

        - name: Wait until a standby site has what was written up to now
          community.postgresql.postgresql_query:
            query: SELECT pg_last_wal_replay_lsn() >= %s::pg_lsn AS caught_up
            positional_args: ["{{ __demote_own.query_result[0].position }}"]
          register: __demote_caught_up
          until: __demote_caught_up.query_result[0].caught_up
          retries: 60
          delay: 1
          when: __demote_other.query_result[0].replica and not ansible_check_mode

    - name: Demote
      holdfast.persistence.patroni_config:
        config:
          standby_cluster: "{{ __demote_upstream }}"
      when: __demote_here

    - name: Wait until every member follows
      holdfast.persistence.patroni_cluster_info:
        wait: 10
        expect:
          members: "{{ groups['postgresql'] }}"
        unit: patroni.service
      register: __demote_after
      until: __demote_after is succeeded and 'standby_leader' in (__demote_after.members | map(attribute='role'))
      retries: 12
      delay: 0
      when: __demote_here and not ansible_check_mode

    - name: Tell what was done
      ansible.builtin.debug:
        msg: >-
          {{ 'Would demote' if ansible_check_mode else 'Demoted' }} {{ __demote_leader }}: it follows {{ __demote_upstream.host }}.
          {{ 'No site takes writes until promote_cluster.yml runs there.' if __demote_other.query_result[0].replica else '' }}
      when: __demote_here

    - name: Show that nothing is to do
      ansible.builtin.debug:
        msg: "{{ __demote_leader }} already leads a standby cluster: nothing to do."
      when: __demote_is_standby
      run_once: true
