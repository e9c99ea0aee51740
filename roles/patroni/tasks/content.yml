---
# SPDX-License-Identifier: Apache-2.0
- name: content | Declare users, databases and the lookup of passwords on the primary
  # On the leader wherever it is. Not by delegation: that gives wrong addresses where ansible_host is a template.
  # A standby cluster has what the other site declares.
  when: __patroni_cluster.leader | default('') == inventory_hostname and not __patroni_is_standby
  module_defaults:
    community.postgresql.postgresql_user: &login
      login_unix_socket: "{{ __patroni_socket_dir }}"
      login_port: "{{ cluster_ports.postgresql }}"
      login_user: postgres
      login_db: postgres
    community.postgresql.postgresql_membership: *login
    community.postgresql.postgresql_db:
      login_unix_socket: "{{ __patroni_socket_dir }}"
      login_port: "{{ cluster_ports.postgresql }}"
      login_user: postgres
    community.postgresql.postgresql_query: *login
    community.postgresql.postgresql_ext: *login
    community.postgresql.postgresql_schema: *login
  block:
    # Before new users are made: only who could connect until now keeps that right.
    - name: content | Close the databases that exist to new users
      community.postgresql.postgresql_query:
        query: "{{ cluster_declared.patroni_databases | holdfast.persistence.database_admission(inherit=true) }}"
      register: __patroni_admission
      changed_when: __patroni_admission.query_all_results | first != __patroni_admission.query_all_results | last

    - name: content | Create the users
      community.postgresql.postgresql_user:
        name: "{{ item }}"
        role_attr_flags: "{{ __patroni_user.flags | default(__patroni_plain_flags) | join(',') }}"
        expires: "{{ __patroni_user.expires | default(omit) }}"
        conn_limit: "{{ __patroni_user.connection_limit | default(omit) }}"
      vars:
        __patroni_user: "{{ (__patroni_system_users + cluster_declared.patroni_users) | selectattr('name', 'equalto', item) | first }}"
      loop: "{{ (__patroni_system_users + cluster_declared.patroni_users) | map(attribute='name') }}"
      register: __patroni_new_users

    # Without a password: it comes through the socket of each host alone.
    - name: content | Create the user of the exporters
      community.postgresql.postgresql_user:
        name: monitor
        role_attr_flags: "{{ __patroni_plain_flags | join(',') }}"
        conn_limit: 4
        configuration:
          statement_timeout: 5s
          lock_timeout: 1s
          default_transaction_read_only: "on"
      when: cluster_monitoring

    - name: content | Grant the exporters the right to read statistics
      community.postgresql.postgresql_membership:
        groups: [pg_monitor]
        target_roles: [monitor]
        fail_on_role: "{{ not ansible_check_mode }}"
      when: cluster_monitoring

    # By verifiers that are made here: a password in a statement is in the journal where log_statement or pgaudit says so.
    - name: content | Set the users' passwords
      holdfast.persistence.postgresql_passwords:
        users: "{{ __patroni_passwords }}"
        login_unix_socket: "{{ __patroni_socket_dir }}"
        login_port: "{{ cluster_ports.postgresql }}"

    - name: content | Grant the memberships
      community.postgresql.postgresql_membership:
        groups: "{{ item.1 }}"
        target_roles: "{{ item.0.name }}"
        # In check mode a role may be one that is only to be made.
        fail_on_role: "{{ not ansible_check_mode }}"
      loop: "{{ cluster_declared.patroni_users | subelements('member_of', skip_missing=true) }}"
      loop_control:
        label: "{{ item.0.name }} in {{ item.1 }}"

    - name: content | Create the databases
      community.postgresql.postgresql_db:
        name: "{{ item.name }}"
        owner: "{{ item.owner | default(omit) }}"
        conn_limit: "{{ item.connection_limit | default(omit) }}"
      loop: "{{ cluster_declared.patroni_databases }}"
      loop_control:
        label: "{{ item.name }}"
      register: __patroni_made

    - name: content | Open the databases to the declared users
      community.postgresql.postgresql_query:
        query: "{{ cluster_declared.patroni_databases | holdfast.persistence.database_admission }}"
      register: __patroni_admission
      changed_when: __patroni_admission.query_all_results | first != __patroni_admission.query_all_results | last

    # The server may have databases that no inventory declares.
    - name: content | Look for databases whose name the pools answer with another one
      community.postgresql.postgresql_query:
        query: SELECT datname FROM pg_catalog.pg_database WHERE datname = ANY (string_to_array(%(names)s, ','))
        named_args:
          # The module would quote the elements of a list twice, so that none is ever found.
          names: "{{ __patroni_aliases | join(',') }}"
      register: __patroni_shadowed
      when: __patroni_aliases | length > 0

    - name: content | Refuse a database that clients of the pools could not reach
      ansible.builtin.assert:
        that: __patroni_shadowed.query_result | default([]) | length == 0
        fail_msg: >-
          PostgreSQL has the databases {{ __patroni_shadowed.query_result | default([]) | map(attribute='datname') | join(', ') }}, and a client of
          PgBouncer who names one of them would reach another database.
          Rename it, or give the pools other names (pgbouncer_read_only_databases, pgbouncer_databases).
        quiet: true

    - name: content | Create PgBouncer's lookup function, and grant the rights to check replication and to rewind
      community.postgresql.postgresql_query:
        login_db: "{{ item }}"
        query:
          - "{{ lookup('ansible.builtin.file', 'pgbouncer-state.sql') }}"
          - "{{ lookup('ansible.builtin.file', 'pgbouncer.sql') }}"
          # Checks of replication log in as rewinder: the superuser never comes in from elsewhere.
          - GRANT pg_monitor TO rewinder
          - "{{ 'GRANT pg_use_reserved_connections TO ' ~ (__patroni_system_users | map(attribute='name') | difference(['postgres', 'replicator']) | join(', '))
             if 'reserved_connections' in __patroni_limits else 'SELECT 1' }}"
          - "{{ lookup('ansible.builtin.file', 'rewinder.sql') if item == 'postgres' else 'SELECT 1' }}"
          - "{{ lookup('ansible.builtin.file', 'dumper.sql') if groups['backup'] | default([]) | length > 0 else 'SELECT 1' }}"
          - "{{ lookup('ansible.builtin.file', 'pgbouncer-state.sql') }}"
      loop: "{{ __patroni_lookup_databases }}"
      register: __patroni_lookup
      # The statements in between always succeed, so the first and the last query read what there is before and after them.
      changed_when: __patroni_lookup.query_all_results | first != __patroni_lookup.query_all_results | last
      when: item == 'postgres' or not ansible_check_mode or __patroni_made is not changed

    - name: content | See which libraries PostgreSQL has loaded
      community.postgresql.postgresql_query:
        query: SELECT current_setting('shared_preload_libraries') AS libraries
      register: __patroni_loaded
      when: __patroni_preloading | length > 0

    - name: content | Show which extensions wait for a restart
      ansible.builtin.debug:
        msg: >-
          WARNING: {{ __patroni_waiting | join(', ') }} need libraries of shared_preload_libraries that PostgreSQL has
          not loaded yet: run update.yml, which restarts PostgreSQL, then site.yml again.
      when: __patroni_waiting | length > 0

    - name: content | Create the extensions
      community.postgresql.postgresql_ext:
        name: "{{ item.1 }}"
        login_db: "{{ item.0.name }}"
      loop: "{{ cluster_declared.patroni_databases | subelements('extensions', skip_missing=true) }}"
      loop_control:
        label: "{{ item.0.name }}.{{ item.1 }}"
      when:
        - item.1 not in __patroni_waiting
        - not ansible_check_mode or __patroni_made is not changed

    - name: content | Create the schemas
      community.postgresql.postgresql_schema:
        name: "{{ item.1 }}"
        owner: "{{ item.0.owner | default(omit) }}"
        login_db: "{{ item.0.name }}"
      loop: "{{ cluster_declared.patroni_databases | subelements('schemas', skip_missing=true) }}"
      loop_control:
        label: "{{ item.0.name }}.{{ item.1 }}"
      when: not ansible_check_mode or __patroni_made is not changed

    - name: content | Create the function by which a migration renews the pools
      community.postgresql.postgresql_query:
        login_db: "{{ item.name }}"
        query:
          - "{{ lookup('ansible.builtin.file', 'renew-pools-state.sql') }}"
          - "{{ lookup('ansible.builtin.file', 'renew-pools.sql') }}"
          - "{{ lookup('ansible.builtin.file', 'renew-pools-state.sql') }}"
      loop: "{{ cluster_declared.patroni_databases }}"
      loop_control:
        label: "{{ item.name }}"
      register: __patroni_renewal
      changed_when: __patroni_renewal.query_all_results | first != __patroni_renewal.query_all_results | last
      when:
        - groups['balancer'] | default([]) | length > 0
        - not ansible_check_mode or __patroni_made is not changed

    - name: content | Give schemas their owners, rights and tables
      community.postgresql.postgresql_query:
        login_db: "{{ item.name }}"
        # The first and the last statement read what there is before and after the others.
        query: "{{ item | holdfast.persistence.schema_access(dict(__patroni_sql | zip(query('ansible.builtin.file', *__patroni_sql)))) }}"
      vars:
        __patroni_sql: "{{ item.access | selectattr('sql', 'defined') | map(attribute='sql') | unique }}"
      loop: "{{ cluster_declared.patroni_databases | selectattr('access', 'defined') }}"
      loop_control:
        label: "{{ item.name }}: {{ item.access | map(attribute='schema') | join(', ') }}"
      register: __patroni_access
      changed_when: __patroni_access.query_all_results | first != __patroni_access.query_all_results | last
      when: not ansible_check_mode or __patroni_made is not changed and __patroni_new_users is not changed

# All else could be right and the port belong to a server of another cluster.
- name: content | Read the identity of every server
  community.postgresql.postgresql_query:
    login_unix_socket: "{{ __patroni_socket_dir }}"
    login_port: "{{ cluster_ports.postgresql }}"
    login_user: postgres
    login_db: postgres
    query: >-
      SELECT current_setting('cluster_name') AS cluster_name, current_setting('server_version_num')::int / 10000 AS version,
      pg_is_in_recovery() AS replica, current_setting('ssl') AS ssl, current_setting('data_checksums') AS data_checksums,
      current_setting('synchronous_standby_names') AS synchronous
  register: __patroni_answer
  when: not ansible_check_mode or __patroni_unit.state == 'active'

- name: content | Check the answers
  ansible.builtin.assert:
    that:
      - __patroni_row.cluster_name == cluster_name
      - __patroni_row.version == cluster_platform.postgresql.version
      - __patroni_row.ssl == 'on'
      - __patroni_row.replica != (__patroni_cluster.leader == inventory_hostname and not __patroni_is_standby)
    fail_msg: >-
      PostgreSQL of {{ inventory_hostname }} answered {{ __patroni_row }}; expected are cluster {{ cluster_name }},
      version {{ cluster_platform.postgresql.version }}, TLS on, and that only {{ __patroni_cluster.leader }} is not a replica.
      Look at `patronictl -c {{ __patroni_config_file }} list`; if a failover happened meanwhile, run again.
    quiet: true
  vars:
    __patroni_row: "{{ __patroni_answer.query_result[0] }}"
  when: not ansible_check_mode or __patroni_unit.state == 'active'
