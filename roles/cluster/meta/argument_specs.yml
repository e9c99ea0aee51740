---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Define the settings shared by all roles
    description:
      - Defines the variables shared by all roles in the collection and gathers the facts they need. This role makes no changes.
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.1.0
    options:
      cluster_name:
        description: Cluster name, used for the Patroni scope, the etcd cluster token and file paths. C(destroy.yml) requires this name as confirmation.
        type: str
        default: holdfast
      cluster_address:
        description: IP address that the other hosts use to reach this host. Defaults to C(ansible_host).
        type: str
        default: "{{ ansible_host | default(inventory_hostname) }}"
      cluster_addresses:
        description: Mapping of inventory host names to addresses.
        type: dict
        default: "{{ groups['all'] | holdfast.persistence.addresses(hostvars) }}"
      cluster_zone:
        description: Failure domain of this host (rack, data center, region), usually set as C(zone) in the inventory.
        type: str
        default: "{{ zone | default('') }}"
      cluster_vip:
        description: Virtual IP address that keepalived assigns to one of the load balancers. An empty value disables the virtual IP.
        type: str
        default: ""
      cluster_vip_prefix:
        description: Network prefix length of O(cluster_vip), in bits.
        type: int
        default: 24
      cluster_vip_interface:
        description: Network interface for O(cluster_vip). Defaults to the interface on which O(cluster_address) is configured.
        type: str
        default: ""
      cluster_applications:
        description:
          - Applications that use the cluster. Each application gets its own databases, PostgreSQL and Valkey users, and client certificate. C(endpoints.yml)
            generates the connection settings.
          - The corresponding entries are added to C(patroni_users), C(patroni_databases), C(pgbouncer_databases), C(valkey_users) and C(tls_clients). Explicit
            entries in those variables take precedence.
          - Defaults to the inventory variable C(applications). In most cases, set that variable instead.
        type: list
        elements: dict
        options:
          name:
            description: Application name, also used to name the application's users and client certificate.
            type: str
            required: true
          databases:
            description: Databases owned by the application. Declare shared databases in C(patroni_databases).
            type: list
            elements: str
          connections:
            description: Maximum number of pooled PostgreSQL connections for the application, per database on each load balancer.
            type: int
          valkey:
            description: Whether the application uses Valkey.
            type: bool
          valkey_rules:
            description: Valkey permissions, in C(ACL SETUSER) syntax. Defaults to C(valkey_user_rules).
            type: str
          language:
            description: Programming language of the application. Determines the connection pools, certificate formats and driver settings.
            type: str
            choices: [dotnet, go, java, node, perl, php, python, ruby]
      cluster_postgresql_version:
        description:
          - PostgreSQL major version, from V(15) to V(19). It must be available from the distribution or from C(host_package_source).
          - If no version is set, a new cluster uses the distribution's default PostgreSQL version, and an existing cluster keeps its current version.
          - To upgrade an existing cluster, set the new version and run C(upgrade_postgresql.yml). C(site.yml) does not allow version changes.
        type: str
        default: ""
      cluster_hosts_down:
        description: >-
          Hosts that are known to be down. Playbooks skip these hosts and fail if an operation requires one of them. The hosts remain cluster members.
        type: list
        elements: str
        default: []
      cluster_port_pgbouncer:
        description: TCP port on which PgBouncer accepts application connections. Must be the same on all hosts.
        type: int
        default: 6432
      cluster_port_haproxy_read_write:
        description: HAProxy TCP port that routes to the primary. Must be the same on all hosts.
        type: int
        default: 5000
      cluster_port_haproxy_read_only:
        description: HAProxy TCP port that routes to the replicas. Must be the same on all hosts.
        type: int
        default: 5001
      cluster_port_haproxy_synchronous:
        description: HAProxy TCP port that routes to the synchronous replicas. Must be the same on all hosts.
        type: int
        default: 5002
      cluster_port_haproxy_valkey:
        description: TCP port on which the load balancers route connections to the Valkey primary in replication mode.
        type: int
        default: 6379
      cluster_port_haproxy_health:
        description: TCP port of each load balancer's HTTP health endpoint. Must be the same on all hosts.
        type: int
        default: 5008
      cluster_port_haproxy_statistics:
        description: TCP port of the HAProxy statistics page. Must be the same on all hosts.
        type: int
        default: 7000
      cluster_port_etcd_client:
        description: TCP port for etcd client traffic. Must be the same on all hosts and cannot be changed on an existing cluster.
        type: int
        default: 2379
      cluster_port_etcd_peer:
        description: TCP port for etcd peer traffic. Must be the same on all hosts and cannot be changed on an existing cluster.
        type: int
        default: 2380
      cluster_port_patroni:
        description: TCP port of the Patroni REST API. Must be the same on all hosts and cannot be changed on an existing cluster.
        type: int
        default: 8008
      cluster_port_pgbackrest:
        description: TCP port of the pgBackRest server. Must be the same on all hosts and cannot be changed on an existing cluster.
        type: int
        default: 8432
      cluster_port_postgresql:
        description: PostgreSQL TCP port. Must be the same on all hosts and cannot be changed on an existing cluster.
        type: int
        default: 5432
      cluster_port_valkey_sentinel:
        description: Sentinel TCP port in replication mode. Cannot be changed after installation.
        type: int
        default: 26379
      cluster_port_postgresql_copy:
        description: TCP port of the new server that runs alongside the current one during a logical PostgreSQL upgrade. Must be the same on all hosts.
        type: int
        default: 15432
      cluster_port_node_exporter:
        description: TCP port of the node exporter. Must be the same on all hosts.
        type: int
        default: 9100
      cluster_port_postgresql_exporter:
        description: TCP port of the PostgreSQL exporter. Must be the same on all hosts.
        type: int
        default: 9187
      cluster_port_prometheus:
        description: Prometheus TCP port. Must be the same on all hosts.
        type: int
        default: 9090
      cluster_port_alertmanager:
        description: Alertmanager TCP port. Must be the same on all hosts.
        type: int
        default: 9093
      cluster_port_alertmanager_peers:
        description: TCP port for Alertmanager gossip traffic. Must be the same on all hosts.
        type: int
        default: 9094
      cluster_secrets_dir:
        description: Directory on the controller for a copy of the encrypted secret store, and for exports. Unencrypted secrets in it are moved into the store.
        type: path
        default: "{{ inventory_dir }}/.secrets"
      cluster_etcd_root_password:
        description: Password for the etcd root user. Defaults to a password that is generated once and kept in the secret store.
        type: str
        no_log: true
      cluster_etcd_patroni_password:
        description: Password for Patroni's etcd user. Defaults to a password that is generated once and kept in the secret store.
        type: str
        no_log: true
      cluster_patroni_password:
        description:
          - Password required for Patroni REST API requests that modify the cluster.
          - Defaults to a password that is generated once and kept in the secret store.
        type: str
        no_log: true
      cluster_postgresql_superuser_password:
        description: Password for the PostgreSQL superuser C(postgres). Defaults to a password that is generated once and kept in the secret store.
        type: str
        no_log: true
      cluster_postgresql_replication_password:
        description: Password for the PostgreSQL user C(replicator). Defaults to a password that is generated once and kept in the secret store.
        type: str
        no_log: true
      cluster_postgresql_rewind_password:
        description: Password for the PostgreSQL user C(rewinder). Defaults to a password that is generated once and kept in the secret store.
        type: str
        no_log: true
      cluster_postgresql_dump_password:
        description:
          - Password for the PostgreSQL user C(dumper), which has read access to all data for backups.
          - Defaults to a password that is generated once and kept in the secret store.
        type: str
        no_log: true
      cluster_pgbouncer_password:
        description:
          - Password for the PostgreSQL user C(pgbouncer), which runs the authentication query.
          - Defaults to a password that is generated once and kept in the secret store.
        type: str
        no_log: true
      cluster_pgbouncer_console_password:
        description:
          - Password for C(pgbouncer_console), the PgBouncer user that pauses and reconnects the pools. This user does not exist in PostgreSQL.
          - Defaults to a password that is generated once and kept in the secret store.
        type: str
        no_log: true
      cluster_valkey_admin_password:
        description: Password for the Valkey user C(admin). Defaults to a password that is generated once and kept in the secret store.
        type: str
        no_log: true
      cluster_valkey_replication_password:
        description: Password for the Valkey user C(replication). Defaults to a password that is generated once and kept in the secret store.
        type: str
        no_log: true
      cluster_valkey_backup_password:
        description:
          - Password for the Valkey user C(backup), which can copy all data and pause writes during a backup.
          - Defaults to a password that is generated once and kept in the secret store.
        type: str
        no_log: true
      cluster_valkey_monitor_password:
        description:
          - Password for the Valkey user C(monitor), used by the exporters to read statistics.
          - Defaults to a password that is generated once and kept in the secret store.
        type: str
        no_log: true
      cluster_valkey_watcher_password:
        description:
          - Password for the Valkey user C(watcher), used by C(holdfast-metrics) to check cluster health.
          - Defaults to a password that is generated once and kept in the secret store.
        type: str
        no_log: true
      cluster_pgbouncer_user:
        description:
          - System user that PgBouncer runs as. V(auto) selects V(pgbouncer) on a new load balancer and keeps the current user on an existing one.
          - Changing the user triggers a rolling restart of PgBouncer, which disconnects clients.
        type: str
        choices: [auto, pgbouncer, postgres]
        default: auto
      cluster_audit:
        description:
          - Whether PostgreSQL, PgBouncer and HAProxy log every connection to the journal, including the user and address when available.
          - When enabled, PgBouncer also appends the client address to C(application_name).
        type: bool
        default: false
      cluster_tls_dir:
        description:
          - Certificate directory on the hosts. It contains one PEM file (key and certificate) per service, C(ca.crt) with the internal CA, and
            C(both-ca.crt) with the internal and client CAs.
        type: path
        default: /etc/ssl/holdfast
