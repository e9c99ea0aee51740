---
# SPDX-License-Identifier: Apache-2.0
# What each Debian release has; another family is one more entry here.
# packages: by inventory group and by optional feature; packages.yml says which of them a host gets.
cluster_platforms:
  bookworm:
    postgresql: {version: 15, bin_dir: /usr/lib/postgresql/15/bin}
    patroni: {version: "3.0", quorum: false}
    etcd: {version: "3.4"}
    pgbouncer: {version: "1.18"}
    pgbackrest: {version: "2.45", block: false, prefer_standby: false}
    valkey: {version: "8.0", backports: true}
    packages:
      # Without D-Bus only root can ask systemd, and backup jobs ask for their timers.
      common: [ca-certificates, dbus, openssl]
      etcd: [etcd-server, etcd-client]
      postgresql: [postgresql-15, patroni, python3-etcd, python3-psycopg2]
      balancer: [haproxy, pgbouncer, python3-psycopg2]
      virtual_address: [keepalived]
      valkey: [valkey-server, valkey-tools, python3-redis]
      pgbackrest: [pgbackrest]
      backup: [zstd, python3-psycopg2, python3-redis]
      # The servers themselves are for restores, drills and dumps; nothing of them runs otherwise.
      backup_postgresql: [postgresql-15]
      backup_valkey: [valkey-server, valkey-tools]
      offsite: [rclone]
      encrypted_archives: [age]
      time: [chrony]
      firewall: [nftables]
      exporters: [prometheus-node-exporter, python3-yaml, python3-psycopg2]
      exporters_postgresql: [prometheus-postgres-exporter]
      exporters_valkey: [prometheus-redis-exporter]
      monitoring: [prometheus, prometheus-alertmanager]
  trixie:
    postgresql: {version: 17, bin_dir: /usr/lib/postgresql/17/bin}
    patroni: {version: "4.0", quorum: true}
    etcd: {version: "3.5"}
    pgbouncer: {version: "1.24"}
    pgbackrest: {version: "2.55", block: true, prefer_standby: true}
    valkey: {version: "8.1", backports: false}
    packages:
      common: [ca-certificates, dbus, openssl]
      etcd: [etcd-server, etcd-client]
      postgresql: [postgresql-17, patroni, python3-etcd, python3-psycopg2]
      balancer: [haproxy, pgbouncer, python3-psycopg2]
      virtual_address: [keepalived]
      valkey: [valkey-server, valkey-tools, python3-redis]
      pgbackrest: [pgbackrest]
      backup: [zstd, python3-psycopg2, python3-redis]
      # The servers themselves are for restores, drills and dumps; nothing of them runs otherwise.
      backup_postgresql: [postgresql-17]
      backup_valkey: [valkey-server, valkey-tools]
      offsite: [rclone]
      encrypted_archives: [age]
      time: [chrony]
      firewall: [nftables]
      exporters: [prometheus-node-exporter, python3-yaml, python3-psycopg2]
      exporters_postgresql: [prometheus-postgres-exporter]
      exporters_valkey: [prometheus-redis-exporter]
      monitoring: [prometheus, prometheus-alertmanager, promtool]
  forky:
    postgresql: {version: 18, bin_dir: /usr/lib/postgresql/18/bin}
    patroni: {version: "4.1", quorum: true}
    etcd: {version: "3.5"}
    pgbouncer: {version: "1.26"}
    pgbackrest: {version: "2.60", block: true, prefer_standby: true}
    valkey: {version: "9.1", backports: false}
    packages:
      common: [ca-certificates, dbus, openssl]
      etcd: [etcd-server, etcd-client]
      postgresql: [postgresql-18, patroni, python3-etcd, python3-psycopg2]
      balancer: [haproxy, pgbouncer, python3-psycopg2]
      virtual_address: [keepalived]
      valkey: [valkey-server, valkey-tools, python3-redis]
      pgbackrest: [pgbackrest]
      backup: [zstd, python3-psycopg2, python3-redis]
      # The servers themselves are for restores, drills and dumps; nothing of them runs otherwise.
      backup_postgresql: [postgresql-18]
      backup_valkey: [valkey-server, valkey-tools]
      offsite: [rclone]
      encrypted_archives: [age]
      time: [chrony]
      firewall: [nftables]
      exporters: [prometheus-node-exporter, python3-yaml, python3-psycopg2]
      exporters_postgresql: [prometheus-postgres-exporter]
      exporters_valkey: [prometheus-redis-exporter]
      monitoring: [prometheus, prometheus-alertmanager, promtool]

# A cluster keeps its major version of PostgreSQL when its hosts go to the next release, where the server's packages stay installed:
# upgrade_postgresql.yml alone changes the version. Hosts note which one the cluster has.
cluster_platform: >-
  {{ __cluster_release if __cluster_postgresql == __cluster_release.postgresql.version | string
     else __cluster_release | combine({'postgresql': __cluster_kept_postgresql, 'packages': __cluster_kept_packages}, recursive=true) }}
__cluster_release: "{{ cluster_platforms[ansible_facts['distribution_release']] }}"
__cluster_note: "{{ (ansible_facts['ansible_local'] | default({})).cluster | default({}) }}"
__cluster_postgresql: "{{ cluster_postgresql_version | default('') or __cluster_note.postgresql_version | default('')
  or __cluster_release.postgresql.version | string }}"
__cluster_kept_postgresql:
  version: "{{ __cluster_postgresql | int }}"
  bin_dir: "/usr/lib/postgresql/{{ __cluster_postgresql }}/bin"
__cluster_kept_packages:
  postgresql: "{{ __cluster_release.packages.postgresql | map('regex_replace', '^postgresql-[0-9]+$', 'postgresql-' ~ __cluster_postgresql) }}"
  backup_postgresql: "{{ __cluster_release.packages.backup_postgresql | map('regex_replace', '^postgresql-[0-9]+$', 'postgresql-' ~ __cluster_postgresql) }}"
