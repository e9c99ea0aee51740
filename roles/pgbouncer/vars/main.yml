---
# SPDX-License-Identifier: Apache-2.0
__pgbouncer_version: "{{ cluster_platform.pgbouncer.version }}"

# The section of databases.
__pgbouncer_lines: >-
  {{ cluster_declared.pgbouncer_databases | holdfast.persistence.pgbouncer_lines(
       ports={'read_write': cluster_ports.haproxy_read_write, 'read_only': cluster_ports.haproxy_read_only,
              'synchronous': cluster_ports.haproxy_synchronous},
       real=cluster_declared.patroni_databases | map(attribute='name') | list,
       read_only=pgbouncer_read_only_databases, sessions=pgbouncer_session_databases,
       session_options={'pool_size': pgbouncer_session_pool_size, 'reserve_pool': 0,
                        'max_db_connections': pgbouncer_session_max_connections},
       transaction_options={'server_lifetime': pgbouncer_server_lifetime}
                           if __pgbouncer_isolated.transaction_lifetime | default(false) else {},
       mode=pgbouncer_pool_mode) }}

# What keeps clients of one connection apart. An empty statement, sent as a simple query, ends the unnamed prepared statement of the client
# before (PostgreSQL's manual, "Extended Query"): a driver that prepares in one round and executes in the next gets an error, and not
# the rows of somebody else's statement. After each transaction where PgBouncer has a lifetime for each database (1.24), so that the pools of
# sessions can be cleaned by other means; before each one where it has not.
__pgbouncer_isolated: "{{ __pgbouncer_isolations[pgbouncer_isolation] }}"
__pgbouncer_isolations:
  fast: {}
  checked: "{{ __pgbouncer_checked.after if __pgbouncer_version is version('1.24', '>=') else __pgbouncer_checked.before }}"
  clean: {server_reset_query_always: 1}
__pgbouncer_checked:
  after: {server_reset_query: "/**/", server_reset_query_always: 1, transaction_lifetime: true}
  before: {server_check_query: "/**/", server_check_delay: 0}

# What starts PgBouncer, and lets a new process take over from the one that runs.
__pgbouncer_library: /usr/local/lib/holdfast/pgbouncer
__pgbouncer_scripts:
  - path: "{{ __pgbouncer_library }}/pgbouncer-serve"
    content: "{{ lookup('ansible.builtin.file', 'pgbouncer-serve', rstrip=false) }}"
    mode: "0755"
  - path: "{{ __pgbouncer_library }}/pgbouncer-takeover"
    content: "{{ lookup('ansible.builtin.file', 'pgbouncer-takeover', rstrip=false) }}"
    mode: "0755"
__pgbouncer_own_programs:
  # The module pgbouncer_pool starts it for a switchover.
  - name: pgbouncer-hold
  # The service's ExecReload calls it by this path. With another one the drop-in would change, and PgBouncer be restarted for nothing.
  - name: pgbouncer-reload
    command: "{{ __pgbouncer_library }}/pgbouncer-reload"
  - name: pgbouncer-renew
    user: "{{ cluster_pgbouncer_runs_as }}"
    files:
      - path: /etc/systemd/system/pgbouncer-renew.service.d/user.conf
        content: "[Service]\nUser={{ cluster_pgbouncer_runs_as }}\n"
    settings:
      port: "{{ cluster_ports.haproxy_read_write | int }}"
      console: "/run/postgresql/.s.PGSQL.{{ cluster_ports.pgbouncer }}"
      userlist: /etc/pgbouncer/userlist.txt
      ca_cert: "{{ cluster_tls_dir }}/ca.crt"
      client_cert: "{{ cluster_tls_dir }}/pgbouncer.pem"
