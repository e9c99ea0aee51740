---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: What every role must agree on
    description:
      - Its variables apply to every role of the collection. It gathers the few facts that the roles use and changes nothing.
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.1.0
    options:
      cluster_name:
        description: Name of the cluster; Patroni's scope, etcd's token, part of paths. C(destroy.yml) asks for it.
        type: str
        default: holdfast
      cluster_address:
        description: IP address under which the other hosts reach this host. Defaults to C(ansible_host).
        type: str
        default: "{{ ansible_host | default(inventory_hostname) }}"
      cluster_addresses:
        description: Address of every host of the inventory, by name.
        type: dict
        default: "{{ groups['all'] | holdfast.persistence.addresses(hostvars) }}"
      cluster_zone:
        description: Failure domain of this host (rack, room, region), usually set as C(zone) in the inventory.
        type: str
        default: "{{ zone | default('') }}"
      cluster_vip:
        description: Virtual IP address that keepalived holds on one balancer. Empty means none.
        type: str
        default: ""
      cluster_vip_prefix:
        description: Prefix length of the network of O(cluster_vip), in bits.
        type: int
        default: 24
      cluster_vip_interface:
        description: Interface that carries O(cluster_vip). Empty means the one that has O(cluster_address).
        type: str
        default: ""
      cluster_applications:
        description:
          - Applications that use the tier, usually set as C(applications) in the inventory. Each gets a user in PostgreSQL and Valkey, its
            databases, and a client certificate. C(endpoints.yml) writes how it connects.
          - They add entries to C(patroni_users), C(patroni_databases), C(pgbouncer_databases), C(valkey_users) and C(tls_clients); entries that
            stand there win. Computed if not given, from C(applications).
        type: list
        elements: dict
        options:
          name:
            description: Name of the application, of its users and of its certificate.
            type: str
            required: true
          databases:
            description: Databases that it owns. A database of several applications is to be listed in C(patroni_databases).
            type: list
            elements: str
          connections:
            description: Connections to PostgreSQL that it may have in the pool of each of its databases, on each balancer.
            type: int
          valkey:
            description: Whether it uses Valkey.
            type: bool
          valkey_rules:
            description: What it may do there, in the words of C(ACL SETUSER). By default C(valkey_user_rules).
            type: str
          language:
            description: Language that it is written in; what its drivers want decides about pools, forms of certificates and settings.
            type: str
            choices: [dotnet, go, java, node, perl, php, python, ruby]
      cluster_postgresql_version:
        description:
          - The major version of PostgreSQL, from V(15) to V(19). The distribution or C(host_package_source) must have it.
          - If it is empty, a new cluster gets the default of the hosts' release, and an existing one keeps its version.
          - To change the version of an existing cluster, set it and run C(upgrade_postgresql.yml). C(site.yml) rejects the change.
        type: str
        default: ""
      cluster_hosts_down:
        description: Hosts that are down. Every playbook leaves them out, or stops if it needs them. They remain members of the cluster.
        type: list
        elements: str
        default: []
      cluster_port_pgbouncer:
        description: TCP port of PgBouncer, where applications come in. All hosts have the same.
        type: int
        default: 6432
      cluster_port_haproxy_read_write:
        description: TCP port of HAProxy that leads to the primary. All hosts have the same.
        type: int
        default: 5000
      cluster_port_haproxy_read_only:
        description: TCP port of HAProxy that leads to the replicas. All hosts have the same.
        type: int
        default: 5001
      cluster_port_haproxy_synchronous:
        description: TCP port of HAProxy that leads to synchronous replicas. All hosts have the same.
        type: int
        default: 5002
      cluster_port_haproxy_valkey:
        description: TCP port on which the balancers route to the Valkey primary in replication mode.
        type: int
        default: 6379
      cluster_port_haproxy_health:
        description: TCP port of each balancer's HTTP health endpoint. It is the same on all hosts.
        type: int
        default: 5008
      cluster_port_haproxy_statistics:
        description: TCP port of HAProxy's statistics. All hosts have the same.
        type: int
        default: 7000
      cluster_port_etcd_client:
        description: TCP port at which etcd serves clients. All hosts have the same; a running cluster keeps the one that it has.
        type: int
        default: 2379
      cluster_port_etcd_peer:
        description: TCP port at which members of etcd reach each other. All hosts have the same; a running cluster keeps the one that it has.
        type: int
        default: 2380
      cluster_port_patroni:
        description: TCP port of Patroni's REST API. All hosts have the same; a running cluster keeps the one that it has.
        type: int
        default: 8008
      cluster_port_pgbackrest:
        description: TCP port of pgBackRest's server. All hosts have the same; a running cluster keeps the one that it has.
        type: int
        default: 8432
      cluster_port_postgresql:
        description: TCP port of PostgreSQL. All hosts have the same; a running cluster keeps the one that it has.
        type: int
        default: 5432
      cluster_port_valkey_sentinel:
        description: TCP port of the Sentinels in replication mode. It cannot change after the installation.
        type: int
        default: 26379
      cluster_port_postgresql_copy:
        description: TCP port of the copy that an upgrade of PostgreSQL makes beside the present version. All hosts have the same.
        type: int
        default: 15432
      cluster_port_node_exporter:
        description: TCP port of the node exporter. All hosts have the same.
        type: int
        default: 9100
      cluster_port_postgresql_exporter:
        description: TCP port of PostgreSQL's exporter. All hosts have the same.
        type: int
        default: 9187
      cluster_port_prometheus:
        description: TCP port of Prometheus. All hosts have the same.
        type: int
        default: 9090
      cluster_port_alertmanager:
        description: TCP port of Alertmanager. All hosts have the same.
        type: int
        default: 9093
      cluster_port_alertmanager_peers:
        description: TCP port of the gossip between Alertmanagers. All hosts have the same.
        type: int
        default: 9094
      cluster_secrets_dir:
        description: Folder on the controller for generated secrets and the internal CA, of mode 0700.
        type: path
        default: "{{ inventory_dir }}/.secrets"
      cluster_etcd_root_password:
        description: Password of etcd's root user. Computed if not given, once, into O(cluster_secrets_dir).
        type: str
        no_log: true
      cluster_etcd_patroni_password:
        description: Password of Patroni's etcd user. Computed if not given, once, into O(cluster_secrets_dir).
        type: str
        no_log: true
      cluster_patroni_password:
        description:
          - Password that Patroni's REST API demands of whoever changes something.
          - Computed if not given, once, into O(cluster_secrets_dir).
        type: str
        no_log: true
      cluster_postgresql_superuser_password:
        description: Password of PostgreSQL's superuser C(postgres). Computed if not given, once, into O(cluster_secrets_dir).
        type: str
        no_log: true
      cluster_postgresql_replication_password:
        description: Password of the PostgreSQL user C(replicator). Computed if not given, once, into O(cluster_secrets_dir).
        type: str
        no_log: true
      cluster_postgresql_rewind_password:
        description: Password of the PostgreSQL user C(rewinder). Computed if not given, once, into O(cluster_secrets_dir).
        type: str
        no_log: true
      cluster_postgresql_dump_password:
        description:
          - Password of the PostgreSQL user C(dumper), who reads everything to back it up.
          - Computed if not given, once, into O(cluster_secrets_dir).
        type: str
        no_log: true
      cluster_pgbouncer_password:
        description: Password of the PostgreSQL user C(pgbouncer), who looks passwords up. Computed if not given, once, into O(cluster_secrets_dir).
        type: str
        no_log: true
      cluster_pgbouncer_console_password:
        description:
          - Password of C(pgbouncer_console), who pauses and renews the pools, and whom PostgreSQL does not know.
          - Computed if not given, once, into O(cluster_secrets_dir).
        type: str
        no_log: true
      cluster_valkey_admin_password:
        description: Password of the Valkey user C(admin). Computed if not given, once, into O(cluster_secrets_dir).
        type: str
        no_log: true
      cluster_valkey_replication_password:
        description: Password of the Valkey user C(replication). Computed if not given, once, into O(cluster_secrets_dir).
        type: str
        no_log: true
      cluster_valkey_backup_password:
        description:
          - Password of the Valkey user C(backup), who may take a copy of all data and pause writes for it.
          - Computed if not given, once, into O(cluster_secrets_dir).
        type: str
        no_log: true
      cluster_valkey_monitor_password:
        description:
          - Password of the Valkey user C(monitor), as which exporters read statistics.
          - Computed if not given, once, into O(cluster_secrets_dir).
        type: str
        no_log: true
      cluster_valkey_watcher_password:
        description:
          - Password of the Valkey user C(watcher), as which C(holdfast-metrics) judges the cluster.
          - Computed if not given, once, into O(cluster_secrets_dir).
        type: str
        no_log: true
      cluster_pgbouncer_user:
        description:
          - System user that PgBouncer runs as. V(auto) is V(pgbouncer) on a new balancer, and otherwise the user that the balancer has.
          - A change restarts PgBouncer on one balancer after the other, and its clients have to connect again.
        type: str
        choices: [auto, pgbouncer, postgres]
        default: auto
      cluster_audit:
        description:
          - Whether PostgreSQL, PgBouncer and HAProxy write every connection into the journal, with user and address where they know them.
          - PostgreSQL then sees the address of a pool's client at the end of C(application_name).
        type: bool
        default: false
      cluster_tls_dir:
        description:
          - Folder on the hosts for one PEM file (key and certificate) a service, C(ca.crt) with the members' authority, and C(both-ca.crt)
            with that and the clients'.
        type: path
        default: /etc/ssl/holdfast
