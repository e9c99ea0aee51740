---
# SPDX-License-Identifier: Apache-2.0
# Settings shared by all roles. Each inventory describes one cluster.
cluster_name: holdfast
cluster_address: "{{ ansible_host | default(inventory_hostname) }}"
cluster_addresses: "{{ groups['all'] | holdfast.persistence.addresses(hostvars) }}"
cluster_zone: "{{ zone | default('') }}"
cluster_vip: ""
cluster_vip_prefix: 24
cluster_vip_interface: ""
cluster_applications: "{{ applications | default([]) }}"
cluster_postgresql_version: ""
cluster_hosts_down: []

# Balancer ports. They must be the same on all balancers.
cluster_port_pgbouncer: 6432
cluster_port_haproxy_read_write: 5000
cluster_port_haproxy_read_only: 5001
cluster_port_haproxy_synchronous: 5002
cluster_port_haproxy_valkey: 6379
cluster_port_haproxy_health: 5008
cluster_port_haproxy_statistics: 7000
# Ports for traffic between members. They cannot be changed on an existing cluster.
cluster_port_etcd_client: 2379
cluster_port_etcd_peer: 2380
cluster_port_patroni: 8008
cluster_port_pgbackrest: 8432
cluster_port_postgresql: 5432
cluster_port_valkey_sentinel: 26379
# Ports for upgrades and monitoring.
cluster_port_postgresql_copy: 15432
cluster_port_node_exporter: 9100
cluster_port_postgresql_exporter: 9187
cluster_port_prometheus: 9090
cluster_port_alertmanager: 9093
cluster_port_alertmanager_peers: 9094

# Secrets are generated once on the controller. To provide your own, override the variable in a vault.
cluster_secrets_dir: "{{ inventory_dir }}/.secrets"
cluster_etcd_root_password: "{{ lookup('holdfast.persistence.secret', 'etcd_root', dir=cluster_secrets_dir) }}"
cluster_etcd_patroni_password: "{{ lookup('holdfast.persistence.secret', 'etcd_patroni', dir=cluster_secrets_dir) }}"
cluster_patroni_password: "{{ lookup('holdfast.persistence.secret', 'patroni', dir=cluster_secrets_dir) }}"
cluster_postgresql_superuser_password: "{{ lookup('holdfast.persistence.secret', 'postgresql_superuser', dir=cluster_secrets_dir) }}"
cluster_postgresql_replication_password: "{{ lookup('holdfast.persistence.secret', 'postgresql_replication', dir=cluster_secrets_dir) }}"
cluster_postgresql_rewind_password: "{{ lookup('holdfast.persistence.secret', 'postgresql_rewind', dir=cluster_secrets_dir) }}"
cluster_postgresql_dump_password: "{{ lookup('holdfast.persistence.secret', 'postgresql_dump', dir=cluster_secrets_dir) }}"
cluster_pgbouncer_password: "{{ lookup('holdfast.persistence.secret', 'pgbouncer', dir=cluster_secrets_dir) }}"
cluster_pgbouncer_console_password: "{{ lookup('holdfast.persistence.secret', 'pgbouncer_console', dir=cluster_secrets_dir) }}"
cluster_valkey_admin_password: "{{ lookup('holdfast.persistence.secret', 'valkey_admin', dir=cluster_secrets_dir) }}"
cluster_valkey_replication_password: "{{ lookup('holdfast.persistence.secret', 'valkey_replication', dir=cluster_secrets_dir) }}"
cluster_valkey_backup_password: "{{ lookup('holdfast.persistence.secret', 'valkey_backup', dir=cluster_secrets_dir) }}"
cluster_valkey_monitor_password: "{{ lookup('holdfast.persistence.secret', 'valkey_monitor', dir=cluster_secrets_dir) }}"
cluster_valkey_watcher_password: "{{ lookup('holdfast.persistence.secret', 'valkey_watcher', dir=cluster_secrets_dir) }}"

# Host settings.
cluster_pgbouncer_user: auto
cluster_audit: false
cluster_tls_dir: /etc/ssl/holdfast
