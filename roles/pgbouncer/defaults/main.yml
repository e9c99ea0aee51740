---
# SPDX-License-Identifier: Apache-2.0
pgbouncer_listen_address: "*"
pgbouncer_client_certificates: true
pgbouncer_admin_users: []
pgbouncer_stats_users: []
pgbouncer_processes: 0

# Pools.
pgbouncer_databases: []
pgbouncer_session_pool_size: 10
pgbouncer_session_max_connections: 10
pgbouncer_pool_mode: transaction
pgbouncer_isolation: checked
pgbouncer_max_client_connections: 1000
pgbouncer_max_user_client_connections: "{{ [pgbouncer_max_client_connections | int - 50, 1] | max }}"
pgbouncer_default_pool_size: 20
pgbouncer_min_pool_size: 0
pgbouncer_reserve_pool_size: 5
pgbouncer_max_database_connections: 40
pgbouncer_max_user_connections: 0
pgbouncer_max_prepared_statements: 200
pgbouncer_ignore_startup_parameters: [extra_float_digits]
pgbouncer_track_extra_parameters: [IntervalStyle, default_transaction_read_only]

# Failover and timeouts.
pgbouncer_server_login_retry: 1
pgbouncer_query_wait_timeout: 120
pgbouncer_server_check_delay: 5
pgbouncer_server_lifetime: 900
pgbouncer_server_idle_timeout: 300
pgbouncer_idle_transaction_timeout: 0
pgbouncer_drain_timeout: 3600
pgbouncer_log_connections: false
