---
# SPDX-License-Identifier: Apache-2.0
# Every port, by its name, for units, firewall, checks and clients. What members know each other by (etcd, PostgreSQL, Patroni, pgBackRest)
# is chosen once, for a new cluster.
cluster_ports:
  etcd_client: "{{ cluster_port_etcd_client | int }}"
  etcd_peer: "{{ cluster_port_etcd_peer | int }}"
  postgresql: "{{ cluster_port_postgresql | int }}"
  # Of the copy that an upgrade makes beside the present version, for its standbys alone.
  postgresql_copy: "{{ cluster_port_postgresql_copy | int }}"
  patroni: "{{ cluster_port_patroni | int }}"
  pgbackrest: "{{ cluster_port_pgbackrest | int }}"
  pgbouncer: "{{ cluster_port_pgbouncer | int }}"
  haproxy_read_write: "{{ cluster_port_haproxy_read_write | int }}"
  haproxy_read_only: "{{ cluster_port_haproxy_read_only | int }}"
  haproxy_synchronous: "{{ cluster_port_haproxy_synchronous | int }}"
  haproxy_statistics: "{{ cluster_port_haproxy_statistics | int }}"
  node_exporter: "{{ cluster_port_node_exporter | int }}"
  postgresql_exporter: "{{ cluster_port_postgresql_exporter | int }}"
  prometheus: "{{ cluster_port_prometheus | int }}"
  alertmanager: "{{ cluster_port_alertmanager | int }}"
  alertmanager_peers: "{{ cluster_port_alertmanager_peers | int }}"
