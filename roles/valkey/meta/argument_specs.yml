---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Deploy a Valkey cluster
    description:
      - Runs one or more Valkey instances on each host in the C(valkey) group and joins them into one cluster.
      - If O(valkey_mode=replication), the role deploys one primary with replicas and Sentinel instead.
      - TLS is required for clients, replication and the cluster bus. The C(default) user is disabled.
      - Whenever possible, changes to settings, users, passwords and certificates are applied without restarting instances or dropping connections. Other
        changes cause C(site.yml) to restart one shard at a time, starting with the replicas. Check mode reports the required restarts.
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.1.0
    options:
      valkey_mode:
        description:
          - V(cluster) shards the keys across at least three primaries.
          - V(replication) runs one primary, a replica on each of the remaining hosts, and a Sentinel on every host. Most job queues need this mode.
          - Set this in the C(all) group. Changing the mode requires a backup and restore.
        type: str
        choices: [cluster, replication]
        default: cluster
      valkey_instances:
        description:
          - Valkey instances to run on this host.
          - Defaults to two instances (ports 7001 and 7002) in cluster mode and one (port 7001) in replication mode.
        type: list
        elements: dict
        options:
          port:
            description: Client port. The cluster bus port is the client port plus 10000.
            type: int
            required: true
          maxmemory:
            description: Memory limit for data, for example V(2gb). Defaults to an equal share of the memory allocated by O(valkey_memory_fraction).
            type: str
          weight:
            description: Relative weight that determines the instance's share of the hash slots when it is a primary.
            type: float
          role:
            description: Preferred role of the instance.
            type: str
            choices: [primary, replica]
          slots:
            description: Hash slots pinned to the instance when it is a primary, for example V(0-99 1000).
            type: str
          state:
            description: V(absent) removes the instance from the cluster after migrating its slots to other nodes. The server keeps running.
            type: str
            choices: [present, absent]
          settings:
            description: Server settings that apply only to this instance.
            type: dict
      valkey_replicas:
        description:
          - Number of replicas per primary. A replica never runs on the same host as its primary.
          - Defaults to 1, or to 0 if there is only one Valkey host.
        type: int
      valkey_users:
        description: ACL users for applications.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: Name of the user.
            type: str
            required: true
          password:
            description: The user's password. By default, it is generated and stored as C(valkey_user_NAME) in the secret store.
            type: str
            no_log: true
          rules:
            description: ACL rules, in C(ACL SETUSER) syntax. Defaults to O(valkey_user_rules).
            type: str
      valkey_user_rules:
        description:
          - ACL rules for users that do not define any. The default allows all keys, channels and commands, except for administrative commands and
            destructive C(FUNCTION) and C(SCRIPT) subcommands.
        type: str
        default: "~* &* +@all -@admin -@dangerous +info +role -function|flush -function|delete -function|restore -function|kill -script|flush -script|kill"
      valkey_previous_passwords:
        description:
          - Mapping of user names to lists of additional valid passwords. Also applies to C(admin) and C(replication).
          - When you change a password, list the old one here until all clients use the new one.
        type: dict
        default: {}
      valkey_memory_fraction:
        description:
          - Fraction of the host's memory available for data, across all instances.
          - Leave headroom for background saves, replication buffers and fragmentation.
          - Defaults to 0.2 on hosts in the C(postgresql) group, and 0.6 otherwise.
        type: float
      valkey_maxmemory_policy:
        description: >-
          Eviction policy that applies when the memory limit is reached. V(noeviction) rejects writes and never drops data.
          V(allkeys-lru) and the other policies are intended for caches.
        type: str
        default: noeviction
        choices:
          - noeviction
          - allkeys-lru
          - allkeys-lfu
          - allkeys-random
          - volatile-lru
          - volatile-lfu
          - volatile-random
          - volatile-ttl
      valkey_client_memory:
        description:
          - Maximum total memory for client connections, in bytes or as a percentage of the instance's memory limit. V(0) means no limit.
          - When the limit is exceeded, the server closes the connection that uses the most memory.
        type: str
        default: 50%
      valkey_save:
        description: RDB save points, each given as a number of seconds and a number of changes. An empty list disables automatic snapshots.
        type: list
        elements: str
        default:
          - 900 1
          - 300 10
          - 60 10000
      valkey_appendonly:
        description: Whether to enable append-only file (AOF) persistence.
        type: bool
        default: true
      valkey_appendfsync:
        description: Fsync policy for the append-only file.
        type: str
        default: everysec
        choices: [always, everysec, "no"]
      valkey_node_timeout:
        description:
          - Time, in milliseconds, after which an unreachable node is considered to have failed. Failover takes up to 1.5 times this value, plus one to two
            seconds.
        type: int
        default: 5000
      valkey_require_full_coverage:
        description: Whether the entire cluster rejects queries when any shard is down.
        type: bool
        default: false
      valkey_replica_migration:
        description: Whether Valkey automatically migrates replicas to orphaned primaries. Replica migration ignores host and zone placement.
        type: bool
        default: false
      valkey_min_replicas_to_write:
        description: Minimum number of connected replicas required for a primary to accept writes.
        type: int
        default: 0
      valkey_migration:
        description:
          - Slot migration method. V(atomic) migrates entire slot ranges on the server side (Valkey 9.0 and later), V(keys) migrates key by key, and
            V(auto) uses atomic migration when possible.
        type: str
        choices: [auto, keys, atomic]
        default: auto
      valkey_migration_keys_per_second:
        description: Maximum number of keys to migrate per second. V(0) means no limit. Setting a limit implies key-by-key migration.
        type: int
        default: 0
      valkey_migration_max_p99:
        description: Maximum p99 server latency during slot migration, in milliseconds. V(0) means no limit. Setting a limit implies key-by-key migration.
        type: float
        default: 0
      valkey_migration_max_key_mib:
        description: Maximum size of a key that can be migrated, in MiB. Migrating a key blocks the server. V(0) means no limit.
        type: int
        default: 64
      valkey_migration_check_memory:
        description: >-
          Whether to check that the target node has enough memory (C(maxmemory)) before migrating slots. Set this to V(false) for caches that evict keys.
        type: bool
        default: true
      valkey_rebalance_primaries:
        description:
          - Whether to rebalance primaries automatically. After a failover, one host can end up with so many primaries that losing it would leave the
            cluster without a majority. A systemd timer on the Valkey hosts detects this and redistributes the primaries through planned failovers.
        type: bool
        default: true
      valkey_rebalance_delay:
        description: Number of seconds that the cluster must be healthy and stable before a primary is moved.
        type: int
        default: 20
      valkey_leaving_hosts:
        description:
          - Hosts to remove from the cluster. Their slots are migrated to other nodes, but their Valkey instances are not stopped. Set by C(remove_node.yml).
        type: list
        elements: str
        default: []
      valkey_dead_hosts:
        description:
          - Permanently failed hosts whose instances have been removed from the cluster. Set by C(remove_node.yml) and C(replace_node.yml).
        type: list
        elements: str
        default: []
      valkey_replica_buffer:
        description: >-
          Replica output buffer limits (hard limit, soft limit and soft limit duration in seconds). The primary disconnects
          replicas that exceed them.
        type: str
        default: 512mb 128mb 60
      valkey_backlog_size:
        description: Size of the replication backlog, which allows a briefly disconnected replica to catch up without a full resynchronization.
        type: str
        default: 64mb
      valkey_bind:
        description: Addresses to listen on, in C(valkey.conf) syntax. A leading C(-) marks an address as optional.
        type: str
        default: "* -::*"
      valkey_client_certificates:
        description:
          - Whether Valkey requires a client certificate (C(tls_clients)) in addition to a password.
          - Valkey trusts the same CAs for clients and for the cluster bus, which has no password authentication. Any client certificate would
            therefore grant access to the cluster bus ports. Preflight rejects this option unless C(host_firewall) protects those ports.
        type: bool
        default: false
      valkey_settings:
        description: Additional C(valkey.conf) settings. They override all other options.
        type: dict
        default: {}
