---
ancestor: null
releases:
  0.1.0:
    changes:
      release_summary: 'The first version: PostgreSQL under Patroni and etcd, PgBouncer
        and HAProxy in front of it, and a Valkey cluster beside it, installed, checked
        and shown by one playbook each on plain Debian hosts.'
    fragments:
      - 0.1.0.yml
    modules:
      - description: Add Debian's backports from the mirror that the host already
          uses.
        name: apt_backports
        namespace: ''
      - description: Keep etcd's users and roles as declared, and its authentication
          on.
        name: etcd_auth
        namespace: ''
      - description: Tell what an etcd cluster is like, and check it.
        name: etcd_cluster_info
        namespace: ''
      - description: Write several files and folders in one task.
        name: files
        namespace: ''
      - description: Look at everything on a host that an installation depends on.
        name: host_probe
        namespace: ''
      - description: Bring running kernel settings to their wished values, where the
          machine allows it.
        name: kernel_settings
        namespace: ''
      - description: Read who leads a Patroni cluster, who follows, and how far behind.
        name: patroni_cluster_info
        namespace: ''
      - description: Declare Patroni's dynamic configuration.
        name: patroni_config
        namespace: ''
      - description: Refuse a PostgreSQL data directory that belongs to another cluster.
        name: patroni_data_directory
        namespace: ''
      - description: Judge the replication of a PostgreSQL cluster.
        name: postgresql_replication_check
        namespace: ''
      - description: Judge an inventory and its hosts before anything is changed.
        name: preflight
        namespace: ''
      - description: Issue a host's certificates on the controller and place them
          on the host.
        name: tls_files
        namespace: ''
      - description: Keep a systemd unit enabled and running with the files that are
          on disk.
        name: unit
        namespace: ''
      - description: Form a Valkey cluster and keep it in its declared shape.
        name: valkey_cluster
        namespace: ''
      - description: Read members, roles, slots and replication of a Valkey cluster.
        name: valkey_cluster_info
        namespace: ''
      - description: Configure the Valkey instances of a host, live where the servers
          allow it.
        name: valkey_config
        namespace: ''
      - description: Check slots, replicas and their placement in a Valkey cluster.
        name: valkey_replication_check
        namespace: ''
    objects:
      role:
        - description: What every role must agree on.
          name: cluster
          namespace: null
        - description: The consensus store under Patroni.
          name: etcd
          namespace: null
        - description: Routes PostgreSQL connections by role, and holds the virtual
            address.
          name: haproxy
          namespace: null
        - description: What every host of the tier needs.
          name: host
          namespace: null
        - description: PostgreSQL under Patroni.
          name: patroni
          namespace: null
        - description: Pools PostgreSQL connections in front of HAProxy.
          name: pgbouncer
          namespace: null
        - description: Refuse unsafe inventories and hosts before anything changes.
          name: preflight
          namespace: null
        - description: Certificates for every service of every host.
          name: tls
          namespace: null
        - description: A Valkey cluster.
          name: valkey
          namespace: null
    plugins:
      filter:
        - description: Address of each host, as its peers reach it.
          name: addresses
          namespace: null
        - description: Every Valkey instance of the given hosts.
          name: valkey_nodes
          namespace: null
      lookup:
        - description: A random secret, made once, kept in a private folder on the
            controller.
          name: secret
          namespace: null
    release_date: '2026-11-23'
