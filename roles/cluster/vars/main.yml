---
# SPDX-License-Identifier: Apache-2.0
# Whether the host's plan is missing its facts. A role that is used outside the collection's playbooks always gets a new plan.
cluster_unresolved: "{{ cluster_plan.platform is not defined or __options is not defined }}"
# Exposed for use in inventories, for example in patroni_data_dir.
cluster_platform: "{{ cluster_plan.platform }}"

# The supported releases, each with its default PostgreSQL version, and its packages where they differ from cluster_packages.
# Features depend on the installed or available versions. `versions` is the fallback when no host is inspected, as in kubernetes.yml.
cluster_platforms:
  bookworm:
    os: debian
    postgresql: 15
    versions: {patroni: "3.0", etcd: "3.4", pgbouncer: "1.18", pgbackrest: "2.45", valkey: "8.0"}
    backports: true
    packages:
      monitoring: [prometheus, prometheus-alertmanager]
  trixie:
    os: debian
    postgresql: 17
    versions: {patroni: "4.0", etcd: "3.5", pgbouncer: "1.24", pgbackrest: "2.55", valkey: "8.1"}
  forky:
    os: debian
    postgresql: 18
    versions: {patroni: "4.1", etcd: "3.5", pgbouncer: "1.26", pgbackrest: "2.60", valkey: "9.1"}
  noble: {os: ubuntu, postgresql: 16, untested: true}
  resolute: {os: ubuntu, postgresql: 18, untested: true}

# The packages of each inventory group and optional feature. VERSION is the cluster's PostgreSQL major version.
cluster_packages:
  # Without D-Bus only root can query systemd, and backup jobs query their timers.
  common: [ca-certificates, dbus, openssl]
  etcd: [etcd-server, etcd-client]
  postgresql: [postgresql-VERSION, patroni, python3-etcd, python3-psycopg2]
  balancer: [haproxy, pgbouncer, python3-psycopg2]
  virtual_ip: [keepalived]
  valkey: [valkey-server, valkey-tools, python3-redis]
  pgbackrest: [pgbackrest]
  backup: [zstd, python3-psycopg2, python3-redis]
  # A backup host runs these servers only for restores, drills and dumps.
  backup_postgresql: [postgresql-VERSION]
  backup_valkey: [valkey-server, valkey-tools]
  log_rotation: [logrotate]
  offsite: [rclone]
  object_lock: [python3-boto3]
  encrypted_archives: [age]
  time: [chrony]
  firewall: [nftables]
  exporters: [prometheus-node-exporter, python3-yaml, python3-psycopg2]
  exporters_postgresql: [prometheus-postgres-exporter]
  exporters_valkey: [prometheus-redis-exporter]
  monitoring: [prometheus, prometheus-alertmanager, promtool]

# Each profile configures Patroni, etcd and HAProxy together, because their timings depend on each other.
# Patroni: seconds. etcd: milliseconds. HAProxy: milliseconds and counts.
cluster_timings:
  fast:
    patroni: {ttl: 20, loop_wait: 5, retry_timeout: 5, primary_start_timeout: 0}
    etcd: {heartbeat_interval: 100, election_timeout: 1000}
    haproxy: {inter: 1000, fastinter: 500, downinter: 500, rise: 1, fall: 2}
  standard:
    patroni: {ttl: 30, loop_wait: 10, retry_timeout: 10, primary_start_timeout: 0}
    etcd: {heartbeat_interval: 250, election_timeout: 2500}
    haproxy: {inter: 2000, fastinter: 1000, downinter: 1000, rise: 1, fall: 2}
  patient:
    patroni: {ttl: 60, loop_wait: 10, retry_timeout: 20, primary_start_timeout: 300}
    etcd: {heartbeat_interval: 500, election_timeout: 5000}
    haproxy: {inter: 3000, fastinter: 1000, downinter: 2000, rise: 2, fall: 3}

# Hardening options for the [Service] section of all units. ProtectSystem=strict would require listing every possible data path.
# Blocked system calls return an error instead of killing the process, so that services can continue when an optional call fails.
cluster_sandbox: |
  NoNewPrivileges=yes
  ProtectSystem=full
  ProtectClock=yes
  ProtectControlGroups=yes
  ProtectHostname=yes
  ProtectKernelLogs=yes
  ProtectKernelModules=yes
  ProtectKernelTunables=yes
  PrivateDevices=yes
  PrivateTmp=yes
  LockPersonality=yes
  RestrictNamespaces=yes
  RestrictRealtime=yes
  RestrictSUIDSGID=yes
  SystemCallArchitectures=native
  SystemCallFilter=@system-service
  SystemCallErrorNumber=EPERM
