---
minor_changes:
  - cluster - the balancers' ports are variables (``cluster_port_pgbouncer``, ``cluster_port_haproxy_read_write``, ``cluster_port_haproxy_read_only``,
    ``cluster_port_haproxy_synchronous``, ``cluster_port_haproxy_statistics``), the same for units, firewall, checks and playbooks, and checked for clashes.
  - cluster - the members' ports are variables of a new cluster (``cluster_port_etcd_client``, ``cluster_port_etcd_peer``, ``cluster_port_patroni``,
    ``cluster_port_postgresql``, ``cluster_port_pgbackrest``). Preflight refuses another one for a cluster that runs (``port_moved``).
  - cluster - the ports of exporters, Prometheus, Alertmanager and of an upgrade's copy are variables too.
