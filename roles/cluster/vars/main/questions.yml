---
# SPDX-License-Identifier: Apache-2.0
# What status.yml, check.yml and report.yml ask: options of each question that the module status knows, none where a host has no part in it.
# Its action evaluates those of a host with the variables of all roles, so no role is asked for anything.
cluster_questions:
  host:
    certificates: "{{ cluster_tls_dir }}"
    held: "{{ host_hold_restarts }}"
    units: "{{ cluster_units }}"
  served: {endpoints: "{{ __tls_endpoints }}", ca_cert: "{{ cluster_tls_dir }}/ca.crt"}
  haproxy: "{{ {} if 'balancer' in group_names else none }}"
  pgbouncer: "{{ {'socket': __cluster_console} if 'balancer' in group_names else none }}"
  backup: "{{ {} if __backup_here else none }}"
  # Where each role keeps its own.
  programs: "{{ (['__patroni_own_programs'] if 'postgresql' in group_names else [])
    + (['__pgbouncer_own_programs'] if 'balancer' in group_names else [])
    + (['__pgbackrest_own_programs'] if cluster_archiving and group_names | intersect(['postgresql', 'backup']) else [])
    + (['__backup_own_programs'] if __backup_here else [])
    + (['__valkey_own_programs'] if 'valkey' in group_names else [])
    + (['__monitoring_own_programs'] if cluster_monitoring else []) }}"
  clients: "{{ __cluster_clients if group_names | intersect(['balancer', 'postgresql']) else none }}"
  # Of an engine as a whole. Each candidate knows all of it, so the first that answers is enough, and one that is down hides nothing.
  etcd: "{{ cluster_etcd_connection }}"
  patroni: "{{ cluster_patroni_connection | combine({'monitor_password': cluster_postgresql_rewind_password,
    'candidates': {'url': cluster_patroni_urls}}) }}"
  valkey: "{{ cluster_valkey_connection | combine({'candidates': {'host': __valkey_nodes | map(attribute='address') | list,
    'port': __valkey_nodes | map(attribute='port') | list}}) }}"
  routes: "{{ __cluster_routes if cluster_groups.balancer else none }}"
  replication: "{{ __cluster_replication }}"
  shards: "{{ cluster_valkey_connection | combine({'nodes': __valkey_nodes, 'replicas': valkey_replicas}) }}"
  trends: "{{ __cluster_prometheus if __trends | default(false) else none }}"

__cluster_prometheus:
  host: "{{ cluster_address }}"
  port: "{{ cluster_ports.prometheus }}"
  ca_cert: "{{ cluster_tls_dir }}/ca.crt"
  client_cert: "{{ cluster_tls_dir }}/monitoring.pem"
__cluster_console: "/run/postgresql/.s.PGSQL.{{ cluster_ports.pgbouncer }}"
__cluster_clients:
  units: "{{ (['patroni.service'] if 'postgresql' in group_names else []) + (['pgbouncer.service'] if 'balancer' in group_names else []) }}"
  pools: "{{ __cluster_pools if 'balancer' in group_names else none }}"
__cluster_pools:
  users: "{{ __patroni_passwords | selectattr('name', 'in', cluster_declared.patroni_users | map(attribute='name'))
    | items2dict(key_name='name', value_name='password') }}"
  tracked: "{{ pgbouncer_track_extra_parameters }}"
  port: "{{ cluster_ports.pgbouncer }}"
  socket: "{{ __cluster_console }}"
  ca_cert: "{{ cluster_tls_dir }}/ca.crt"
  client_cert: "{{ cluster_tls_dir }}/pgbouncer.pem"
__cluster_servers: "{{ dict(cluster_groups.postgresql | zip(cluster_groups.postgresql | map('extract', cluster_addresses))) }}"
__cluster_routes:
  balancers: "{{ dict(cluster_groups.balancer | zip(cluster_groups.balancer | map('extract', cluster_addresses))) }}"
  members: "{{ __cluster_servers }}"
  ports:
    read_write: "{{ cluster_ports.haproxy_read_write }}"
    read_only: "{{ cluster_ports.haproxy_read_only }}"
    synchronous: "{{ cluster_ports.haproxy_synchronous }}"
    pools: "{{ cluster_ports.pgbouncer }}"
  login_password: "{{ cluster_pgbouncer_password }}"
  settings: [max_connections, shared_buffers, effective_cache_size, work_mem, maintenance_work_mem, max_wal_size, wal_keep_size, max_parallel_workers]
  ca_cert: "{{ cluster_tls_dir }}/ca.crt"
  client_cert: "{{ cluster_tls_dir }}/postgresql.pem"
__cluster_replication:
  members: "{{ __cluster_servers | dict2items(key_name='name', value_name='host') | map('combine', {'port': cluster_ports.postgresql}) }}"
  patroni_urls: "{{ cluster_patroni_urls }}"
  synchronous_mode: "{{ {'quorum': 'quorum', 'synchronous': 'on', 'asynchronous': 'off'}[patroni_synchronous_mode] }}"
  without_quorum: "{{ cluster_platforms | dict2items | rejectattr('value.patroni.quorum') | map(attribute='key') | list }}"
  login_user: rewinder
  login_password: "{{ cluster_postgresql_rewind_password }}"
  rewinds: true
  ca_cert: "{{ cluster_tls_dir }}/ca.crt"
  client_cert: "{{ cluster_tls_dir }}/rewinder.pem"
