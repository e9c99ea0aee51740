---
# SPDX-License-Identifier: Apache-2.0
# For test_ssh.py: a firewall, nondefault ports, a separate WAL directory and a fourth host. Used together with inventories/lab.
all:
  vars:
    # As in the example inventories.
    ansible_pipelining: true
    host_firewall: true
    # This machine, which connects to the balancers and to PostgreSQL directly.
    host_firewall_clients: ["{{ lab_network }}.1/32"]
    patroni_application_networks: ["{{ lab_network }}.1/32"]
    patroni_wal_dir: /srv/wal
    cluster_port_etcd_client: 12379
    cluster_port_etcd_peer: 12380
    cluster_port_postgresql: 25432
    cluster_port_patroni: 18008
    cluster_port_pgbackrest: 18432
    cluster_port_pgbouncer: 16432
    cluster_port_haproxy_read_write: 15000
  children:
    postgresql:
      hosts:
        node4:
    valkey:
      hosts:
        node4:
