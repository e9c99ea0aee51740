---
# SPDX-License-Identifier: Apache-2.0
__patroni_config_file: /etc/patroni/config.yml
__patroni_drop_in: /etc/systemd/system/patroni.service.d/holdfast.conf
__patroni_callback: /usr/local/lib/holdfast/role-changed
__patroni_tls_file: "{{ cluster_tls_dir }}/postgresql.pem"
__patroni_ca_file: "{{ cluster_tls_dir }}/ca.crt"
# findings/patroni_reload_misses_certificates.sh shows what a reload misses without it.
__patroni_certificates_digest: >-
  unused-{{ (__patroni_certificates | default({})).files | default([]) | map(attribute='checksum') | sort | join | hash('sha256') }}
# PostgreSQL has one list for replication and applications; pg_hba.conf tells them apart.
__patroni_both_ca_file: "{{ cluster_tls_dir }}/both-ca.crt"
__patroni_revoked_file: "{{ cluster_tls_dir }}/revoked.crl"
__patroni_socket_dir: /var/run/postgresql

__patroni_restore: /usr/local/lib/holdfast/restore-wal
__patroni_archive: /usr/local/lib/holdfast/archive-wal
__patroni_wanted_files:
  - path: "{{ __patroni_restore }}"
    content: "{{ lookup('ansible.builtin.file', 'restore-wal', rstrip=false) }}"
    mode: "0755"
  - path: "{{ __patroni_archive }}"
    content: "{{ lookup('ansible.builtin.file', 'archive-wal', rstrip=false) }}"
    mode: "0755"
  - path: "{{ __patroni_copy_site }}"
    content: "{{ lookup('ansible.builtin.file', 'copy-site', rstrip=false) }}"
    mode: "0755"
  - path: "{{ __patroni_callback }}"
    content: "{{ lookup('ansible.builtin.file', 'role-changed', rstrip=false) }}"
    mode: "0755"
  - path: "{{ __patroni_drop_in }}"
    content: "{{ lookup('ansible.builtin.template', 'holdfast.conf.j2') }}"
  - path: "{{ __patroni_config_file }}"
    content: "{{ lookup('ansible.builtin.template', 'config.yml.j2') }}"
    group: postgres
    mode: "0640"
    sensitive: true

# Patroni runs as postgres, who can make no folder in one that is not its own.
__patroni_folders: >-
  {{ ([{'path': patroni_data_dir | dirname, 'owner': 'postgres'}] if __patroni_data.parent == '' else [])
     + ([{'path': patroni_data_dir, 'owner': 'postgres', 'mode': '0700'}] if __patroni_data.state == 'empty' else [])
     + ([{'path': patroni_wal_dir, 'owner': 'postgres', 'mode': '0700'}] if patroni_wal_dir else []) }}

# What the removal of the role deletes.
__patroni_removed: >-
  {{ [patroni_data_dir] + ([cluster_wal_dir] if cluster_wal_dir else [])
     + [__patroni_config_file, __patroni_drop_in, __patroni_callback, __patroni_restore, __patroni_archive, __patroni_copy_site,
        '/run/patroni-guard', '/var/lib/postgresql/.pgpass-patroni', '/var/lib/holdfast/restore'] }}

# What pgbackrest_restore needs to know about this host.
__patroni_restore_options:
  name: "{{ inventory_hostname }}"
  stanza: "{{ cluster_name }}"
  data_dir: "{{ patroni_data_dir }}"
  wal_dir: "{{ cluster_wal_dir }}"
  bin_dir: "{{ cluster_platform.postgresql.bin_dir }}"
  version: "{{ cluster_platform.postgresql.version | string }}"
  port: "{{ cluster_ports.postgresql }}"
  repositories: "{{ pgbackrest_repositories | length if pgbackrest_repositories is defined else 1 }}"

# Programs beside Patroni: each can end at any moment, Patroni then does the same, later.
__patroni_fencing: "{{ patroni_fencing_command | length > 0 }}"
# Who moves etcd's leadership needs etcd's root user, which root of a host with an etcd member could make itself anyway.
__patroni_leader_away: "{{ patroni_etcd_leader_away and inventory_hostname in cluster_groups.etcd }}"
__patroni_own_programs:
  - name: etcd-leader-away
    state: "{{ 'present' if __patroni_leader_away else 'absent' }}"
    files:
      - path: /etc/holdfast/etcd-root-password
        content: "{{ cluster_etcd_root_password }}\n"
        mode: "0600"
        sensitive: true
  - name: patroni-follow
    state: "{{ 'present' if patroni_follow else 'absent' }}"
    user: postgres
    settings:
      host: "{{ __patroni_socket_dir }}"
      port: "{{ cluster_ports.postgresql | int }}"
  - name: patroni-guard
    state: "{{ 'present' if patroni_guard else 'absent' }}"
    settings:
      data_dir: "{{ patroni_data_dir }}"
      socket: "{{ __patroni_socket_dir }}/.s.PGSQL.{{ cluster_ports.postgresql }}"
      interval: "{{ patroni_guard_interval | float }}"
      timeout: "{{ patroni_guard_timeout | float }}"
      disk_timeout: "{{ patroni_guard_disk_timeout | float }}"
      failures: "{{ patroni_guard_failures | int }}"
      minimum_free: "{{ patroni_guard_minimum_free | int }}"
      stop_timeout: "{{ patroni_guard_stop_timeout | float }}"
      rest: "{{ patroni_guard_rest | float }}"
  - name: patroni-fencing
    state: "{{ 'present' if __patroni_fencing else 'absent' }}"
    # The command may carry what opens the machines' power.
    sensitive: true
    settings:
      command: "{{ patroni_fencing_command }}"
      silence: "{{ patroni_fencing_silence | float }}"
      timeout: "{{ patroni_fencing_timeout | float }}"
      ports: "{{ [cluster_ports.patroni | int, cluster_ports.postgresql | int, 22, ansible_port | default(22, true) | int] | unique }}"
      # The store is no authority about which machine is powered off.
      members: "{{ dict(cluster_groups.postgresql | zip(cluster_groups.postgresql | map('extract', cluster_addresses))) }}"

# Addresses as URLs want them: IPv6 in brackets.
__patroni_hosts: "{{ dict(cluster_addresses | dict2items | map(attribute='key')
  | zip(cluster_addresses.values() | map('holdfast.persistence.uri_host'))) }}"

__patroni_endpoints:
  - {name: Patroni, address: "{{ cluster_address }}", port: "{{ cluster_ports.patroni }}", certificate: "{{ __patroni_tls_file }}"}

__patroni_quorum: "{{ patroni_synchronous_mode == 'quorum' and cluster_platform.patroni.quorum }}"
__patroni_synchronous_modes:
  quorum: "{{ 'quorum' if cluster_platform.patroni.quorum else true }}"
  synchronous: true
  asynchronous: false

# What a standby cluster follows. It is part of the configuration when the cluster is made; later only promote_cluster.yml and
# demote_cluster.yml say which site leads, so that an inventory which nobody has corrected yet never takes a site's leadership away.
__patroni_copy_site: /usr/local/lib/holdfast/copy-site
__patroni_standby_config: >-
  {{ {'port': cluster_ports.postgresql, 'create_replica_methods': ['copy_site', 'basebackup']} | combine(patroni_standby_cluster)
     if patroni_standby_cluster | length > 0 else {} }}
__patroni_standby_bootstrap: "{{ {'standby_cluster': __patroni_standby_config} if patroni_standby_cluster | length > 0 else {} }}"
__patroni_is_standby: "{{ 'standby_leader' in (__patroni_cluster.members | default([]) | map(attribute='role')) }}"
__patroni_standby_keys: "{{ __patroni_standby_bootstrap if __patroni_is_standby else {} }}"

# One dynamic configuration: at bootstrap it goes through config.yml, later through the REST API.
__patroni_dynamic: "{{ cluster_timings[patroni_timing].patroni
  | combine(__patroni_dynamic_base, __patroni_dynamic_4 if cluster_platform.patroni.quorum else {}, patroni_dynamic_config, recursive=true) }}"
__patroni_dynamic_base:
  maximum_lag_on_failover: "{{ patroni_maximum_lag_on_failover }}"
  synchronous_mode: "{{ __patroni_synchronous_modes[patroni_synchronous_mode] }}"
  synchronous_mode_strict: "{{ patroni_synchronous_mode_strict }}"
  synchronous_node_count: "{{ patroni_synchronous_node_count }}"
  failsafe_mode: "{{ patroni_failsafe_mode }}"
  postgresql:
    use_pg_rewind: true
    use_slots: true
    parameters: "{{ __patroni_parameters | combine(__patroni_limits, __patroni_archiving_parameters if cluster_archiving else {}, patroni_parameters) }}"
    recovery_conf: "{{ __patroni_archiving_recovery if cluster_archiving else {} }}"
__patroni_dynamic_4:
  member_slots_ttl: "{{ patroni_member_slots_ttl }}"

# Settings that all members share. Those that need a restart are set from the start where a later change is likely.
__patroni_parameters:
  max_connections: "{{ patroni_max_connections }}"
  max_worker_processes: 8
  max_wal_senders: 10
  max_replication_slots: 10
  wal_level: replica
  wal_log_hints: "on"
  wal_compression: lz4
  wal_keep_size: 256MB
  max_wal_size: 2GB
  min_wal_size: 256MB
  # A replica that is gone must not fill the primary's disk.
  max_slot_wal_keep_size: 10GB
  checkpoint_timeout: 15min
  # Archiving needs a restart to be turned on, but none to get a command.
  archive_mode: "on"
  archive_command: /bin/true
  # Dead peers are noticed before Patroni's lease ends.
  wal_sender_timeout: 15s
  wal_receiver_timeout: 15s
  # A commit on a new primary waits until a replica has found it.
  wal_retrieve_retry_interval: 250ms
  tcp_keepalives_idle: 10
  tcp_keepalives_interval: 5
  tcp_keepalives_count: 3
  tcp_user_timeout: 25000
  track_io_timing: "on"
  log_checkpoints: "on"
  log_lock_waits: "on"
  log_temp_files: 10MB
  log_autovacuum_min_duration: 10s
  log_line_prefix: "%m [%p] %q%u@%d %a %h "

# What one user's sessions can't take from all others.
__patroni_limits: "{{ {'temp_file_limit': patroni_temp_file_limit, 'idle_in_transaction_session_timeout': patroni_idle_in_transaction_timeout,
                       'authentication_timeout': patroni_authentication_timeout}
  | combine({'reserved_connections': patroni_reserved_connections} if cluster_platform.postgresql.version | int >= 16 else {}) }}"
# Who may lead by a transaction that stays open; and who administrates and dumps.
__patroni_long_sessions: "{{ ['idle_in_transaction_session_timeout'] + (['transaction_timeout'] if cluster_platform.postgresql.version | int >= 17 else []) }}"
__patroni_unlimited: {idle_in_transaction_session_timeout: 0, temp_file_limit: -1}
__patroni_role_settings: >-
  {%- set found = [] -%}
  {%- for user in __patroni_system_users if user.name in ['postgres', 'dumper'] -%}
  {%- set _ = found.append({'name': user.name, 'settings': __patroni_unlimited}) -%}
  {%- endfor -%}
  {%- for user in cluster_declared.patroni_users -%}
  {%- set long = dict(__patroni_long_sessions | product([0 if user.long_sessions else none])) if user.long_sessions is defined else {} -%}
  {%- set settings = long | combine(user.settings | default({})) -%}
  {%- if settings or user.database_settings is defined -%}
  {%- set _ = found.append({'name': user.name, 'settings': settings, 'database_settings': user.database_settings | default({})}) -%}
  {%- endif -%}
  {%- endfor -%}
  {{ found }}

# With a repository WAL goes there as soon as a segment is full, or after a while; replicas fetch from there what the primary lacks.
__patroni_archiving_parameters:
  archive_command: "{{ __patroni_archive }} pgbackrest --stanza={{ cluster_name }} archive-push %p"
  archive_timeout: "{{ pgbackrest_archive_timeout | default(60) }}s"
__patroni_archiving_recovery:
  restore_command: "{{ __patroni_restore }} {{ cluster_name }} %f \"%p\""

# Settings of this host: memory as PostgreSQL's documentation suggests, half of it for the page cache as other services may share the host.
__patroni_memory: "{{ (patroni_memory or ansible_facts['memtotal_mb']) | int }}"
__patroni_memory_parameters:
  shared_buffers: "{{ [128, __patroni_memory // 4] | max }}MB"
  effective_cache_size: "{{ [128, __patroni_memory // 2] | max }}MB"
  maintenance_work_mem: "{{ [[64, __patroni_memory // 16] | max, 2048] | min }}MB"
  work_mem: "{{ [[4, __patroni_memory // 4 // (patroni_max_connections | int)] | max, 256] | min }}MB"
# Queries use the host's cores, as far as max_worker_processes of the whole cluster goes.
__patroni_cores: "{{ ansible_facts['processor_vcpus'] | default(1) | int }}"
__patroni_core_parameters:
  max_parallel_workers: "{{ [[2, __patroni_cores] | max, 8] | min }}"
  max_parallel_workers_per_gather: "{{ [[1, __patroni_cores // 2] | max, 4] | min }}"
  max_parallel_maintenance_workers: "{{ [[1, __patroni_cores // 2] | max, 4] | min }}"
__patroni_local_parameters: >-
  {{ __patroni_memory_parameters | combine(__patroni_core_parameters, __patroni_host_parameters, {'log_connections': 'on'} if cluster_audit else {},
       {'ssl_crl_file': __patroni_revoked_file} if tls_revoked | default([]) else {}, patroni_host_parameters) }}
__patroni_host_parameters:
  unix_socket_directories: "{{ __patroni_socket_dir }}"
  password_encryption: scram-sha-256
  ssl: "on"
  ssl_cert_file: "{{ __patroni_tls_file }}"
  ssl_key_file: "{{ __patroni_tls_file }}"
  ssl_ca_file: "{{ __patroni_both_ca_file }}"

# Members of an earlier release show neither certificates of users nor a password to each other. A standing cluster takes both up first, and
# demands them when all hosts have them (demand.yml): a run that is killed in between locks nobody out. A new cluster demands them at once.
__patroni_demands: "{{ (__patroni_former | default({})).matched | default(0) | int == 0 }}"
__patroni_named: "clientcert={{ 'verify-full' if __patroni_demands | bool else 'verify-ca' }}"
# Hosts that have not told yet that they show them.
__patroni_unready: >-
  {%- set found = [] -%}
  {%- for host in cluster_groups.postgresql if not (hostvars[host].__patroni_shows | default({})).query_result | default([]) -%}
  {%- set _ = found.append(host) -%}
  {%- endfor -%}
  {%- for host in cluster_groups.backup if (hostvars[host].__patroni_dumps | default({})).matched | default(0) | int == 0 -%}
  {%- set _ = found.append(host) -%}
  {%- endfor -%}
  {{ found | unique }}

# pg_hba.conf: the first line that fits decides. `holdfast` maps root and postgres of the host to the superuser.
# An address does not make a member: clients come through HAProxy from a balancer's, which may be a member's. The name in the certificate
# does (verify-full). Another site may be of an earlier release, whose certificates have the names of hosts.
__patroni_clientcert: "{{ ' clientcert=verify-ca' if patroni_client_certificates else '' }}"
# Addresses get a prefix length, names of hosts stay as they are.
__patroni_networks_of: >-
  {%- set found = {} -%}
  {%- for group in ['postgresql', 'balancer', 'backup'] -%}
  {%- set _ = found.update({group: cluster_groups[group] | map('extract', cluster_addresses)
        | map('regex_replace', '^([0-9.]+)$', '\\1/32') | map('regex_replace', '(:.*)$', '\\1/128') | list}) -%}
  {%- endfor -%}
  {{ found }}
__patroni_member_networks: "{{ ['127.0.0.1/32', '::1/128'] + __patroni_networks_of.postgresql }}"
__patroni_hba: "{{ (__patroni_hba_monitor if cluster_monitoring else []) + __patroni_hba_local
  + __patroni_member_networks | map('regex_replace', '^(.*)$', 'hostssl replication replicator \\1 scram-sha-256 ' ~ __patroni_named)
  + __patroni_networks_of.postgresql | map('regex_replace', '^(.*)$', 'hostssl postgres rewinder \\1 scram-sha-256 ' ~ __patroni_named)
  + patroni_replication_networks | map('regex_replace', '^(.*)$', 'hostssl replication replicator \\1 scram-sha-256 clientcert=verify-ca')
  + patroni_replication_networks | map('regex_replace', '^(.*)$', 'hostssl postgres rewinder \\1 scram-sha-256 clientcert=verify-ca')
  + __patroni_networks_of.backup | map('regex_replace', '^(.*)$', 'hostssl all dumper \\1 scram-sha-256 ' ~ __patroni_named)
  + __patroni_networks_of.backup | map('regex_replace', '^(.*)$', 'hostssl all restorer \\1 scram-sha-256 clientcert=verify-ca')
  + __patroni_hba_reserved
  + patroni_hba
  + (__patroni_networks_of.balancer + patroni_application_networks)
    | map('regex_replace', '^(.*)$', 'hostssl all all \\1 scram-sha-256' ~ __patroni_clientcert) }}"
# The exporter, a system user without a password in PostgreSQL.
__patroni_hba_monitor:
  - local all monitor peer map=holdfast
__patroni_hba_local:
  - local all postgres peer map=holdfast
  - local replication postgres peer map=holdfast
  - local all all scram-sha-256
  - local replication replicator scram-sha-256
# Patroni's own users and the superuser never come in from elsewhere. Without the collection's metrics `monitor` may be somebody else's user.
__patroni_hba_reserved:
  - "host all postgres,replicator,rewinder,dumper,restorer{{ ',monitor' if cluster_monitoring else '' }} all reject"
  - host replication all all reject

# Users of the system; flags keep somebody from widening them unnoticed.
__patroni_plain_flags: [LOGIN, NOSUPERUSER, NOCREATEDB, NOCREATEROLE, NOREPLICATION, NOBYPASSRLS]
__patroni_system_users: "{{ __patroni_cluster_users + (__patroni_backup_users if groups['backup'] | default([]) | length > 0 else []) }}"
# Reads everything, to dump it. `restorer` exists only while restore_logical.yml runs.
__patroni_backup_users:
  - name: dumper
    password: "{{ cluster_postgresql_dump_password }}"
    flags: [LOGIN, BYPASSRLS, NOSUPERUSER, NOCREATEDB, NOCREATEROLE, NOREPLICATION]
__patroni_cluster_users:
  - name: postgres
    password: "{{ cluster_postgresql_superuser_password }}"
    flags: [LOGIN, SUPERUSER]
  - name: replicator
    password: "{{ cluster_postgresql_replication_password }}"
    flags: [LOGIN, REPLICATION, NOSUPERUSER, NOCREATEDB, NOCREATEROLE, NOBYPASSRLS]
  - name: rewinder
    password: "{{ cluster_postgresql_rewind_password }}"
  - name: pgbouncer
    password: "{{ cluster_pgbouncer_password }}"

__patroni_passwords: >-
  {%- set found = [] -%}
  {%- for user in __patroni_system_users + cluster_declared.patroni_users -%}
  {#- Not by `default`: that looks a secret up, and so makes it, for those who have a password. -#}
  {%- set password = user.password if user.password is defined
        else lookup('holdfast.persistence.secret', 'postgresql_user_' ~ user.name, dir=cluster_secrets_dir) -%}
  {%- set _ = found.append({'name': user.name, 'password': password}) -%}
  {%- endfor -%}
  {{ found }}

# Users of applications that are gone, as text: community.postgresql would quote the elements of a list twice.
__patroni_gone: "{{ __cluster_retired | select('match', 'patroni_users ') | map('regex_replace', '^patroni_users ', '') | join(',') }}"

# Names that the pools answer with another database (roles/pgbouncer/templates/pgbouncer.ini.j2).
__patroni_own_pools: "{{ cluster_declared.pgbouncer_databases | map(attribute='name') }}"
__patroni_aliases: >-
  {{ ((pgbouncer_read_only_databases | default(cluster_declared.patroni_databases | map(attribute='name')) | map('regex_replace', '$', '_ro') | list)
      + (pgbouncer_session_databases | default(cluster_declared.patroni_databases | map(attribute='name')) | map('regex_replace', '$', '_session') | list))
     | difference(__patroni_own_pools)
     + (cluster_declared.pgbouncer_databases | selectattr('database', 'defined') | rejectattr('name', 'in', cluster_declared.pgbouncer_databases
        | selectattr('database', 'defined') | map(attribute='database')) | map(attribute='name')) }}

# Extensions whose library is declared to be loaded at the start, and those of them that have to wait for it.
__patroni_libraries: >-
  {{ __patroni_dynamic.postgresql.parameters.shared_preload_libraries | default('', true) | split(',') | map('trim') | reject('equalto', '') }}
__patroni_preloading: "{{ cluster_declared.patroni_databases | map(attribute='extensions', default=[]) | flatten | unique | intersect(__patroni_libraries) }}"
__patroni_waiting: >-
  {{ __patroni_preloading | difference((__patroni_loaded.query_result | default([{}], true) | first).libraries | default('') | split(',') | map('trim')) }}

# Members whose PostgreSQL is down although their Patroni answers, as every host tells; none where a Patroni was started only now.
__patroni_all: "{{ ansible_play_hosts | map('extract', hostvars) }}"
__patroni_down: >-
  {{ [] if __patroni_all | map(attribute='__patroni_unit.actions', default=[]) | flatten | intersect(['start', 'restart']) | length > 0 else
     __patroni_all | map(attribute='__patroni_asked.result.members', default=[]) | flatten
     | selectattr('state', 'in', ['stopped', 'stopping', 'starting', 'start failed', 'crashed', 'restarting', 'restart failed'])
     | map(attribute='name') | unique }}

# PgBouncer before 1.19 looks passwords up in the database that the client wants, template1 serves those of later.
__patroni_lookup_databases: "{{ ['postgres'] if cluster_platform.pgbouncer.version is version('1.19', '>=')
  else ['postgres', 'template1'] + cluster_declared.patroni_databases | map(attribute='name') }}"

# While etcd's password for Patroni rotates, Patroni logs in as a user that has the new one already (role etcd).
__patroni_etcd_next: "{{ query('ansible.builtin.fileglob', cluster_secrets_dir ~ '/etcd_patroni.next') }}"
__patroni_etcd_user: "{{ 'patroni-rotating' if __patroni_etcd_next | length > 0 else 'patroni' }}"
__patroni_etcd_password: >-
  {{ query('ansible.builtin.file', *__patroni_etcd_next) | first if __patroni_etcd_next | length > 0 else cluster_etcd_patroni_password }}

# Secrets that rotate, and passwords that the inventory gives.
__patroni_secrets: >-
  {{ ['etcd_root', 'etcd_patroni', 'patroni', 'postgresql_superuser', 'postgresql_replication', 'postgresql_rewind', 'pgbouncer']
     + (['pgbouncer_console'] if cluster_groups.balancer else [])
     + (['postgresql_dump'] if groups['backup'] | default([]) | length > 0 else [])
     + (cluster_declared.patroni_users | rejectattr('password', 'defined') | map(attribute='name') | map('regex_replace', '^', 'postgresql_user_')) }}
__patroni_given: >-
  {{ {'cluster_etcd_root_password': cluster_etcd_root_password, 'cluster_etcd_patroni_password': cluster_etcd_patroni_password,
      'cluster_patroni_password': cluster_patroni_password,
      'cluster_postgresql_superuser_password': cluster_postgresql_superuser_password,
      'cluster_postgresql_replication_password': cluster_postgresql_replication_password,
      'cluster_postgresql_rewind_password': cluster_postgresql_rewind_password,
      'cluster_pgbouncer_password': cluster_pgbouncer_password}
     | combine({'cluster_pgbouncer_console_password': cluster_pgbouncer_console_password} if cluster_groups.balancer else {})
     | combine({'cluster_postgresql_dump_password': cluster_postgresql_dump_password} if groups['backup'] | default([]) | length > 0 else {})
     | combine(dict(__patroni_own_passwords | map(attribute='name') | map('regex_replace', '^(.*)$', 'password of \\1 in patroni_users')
                    | zip(__patroni_own_passwords | map(attribute='password')))) }}
__patroni_own_passwords: "{{ cluster_declared.patroni_users | selectattr('password', 'defined') }}"

# A rolling update: what is looked at, and what has to be so before and after each step.
__patroni_programs:
  - name: patroni.service
    packages: "{{ cluster_platform.packages.postgresql }}"
  - name: postgresql
    packages: []
    pid_file: "{{ patroni_data_dir }}/postmaster.pid"
__patroni_all_well:
  members: "{{ cluster_groups.postgresql }}"
  minimum_synchronous: "{{ 0 if patroni_synchronous_mode == 'asynchronous'
    else [patroni_synchronous_node_count, cluster_groups.postgresql | length - 1] | min }}"
  maximum_lag: 16777216

# Hosts that renumber.yml carries to another address in this run.
__patroni_moved: "{{ groups['__renumber_moving'] | default([]) }}"
