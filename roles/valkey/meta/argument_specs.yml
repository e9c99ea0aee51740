---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: A Valkey cluster
    description:
      - Runs any number of Valkey instances on each host of the group C(valkey) and makes one cluster of all of them.
      - With O(valkey_mode=replication), runs one primary with replicas and Sentinel instead.
      - Clients, replication and the cluster bus speak TLS and nothing else. The user C(default) is off.
      - Configuration, users, passwords and certificates of running servers change without a restart and without a dropped
        connection wherever the server can do that; what needs a restart is announced by check mode and rolled otherwise,
        shard after shard, replicas first.
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.1.0
    options:
      valkey_mode:
        description:
          - V(cluster) shards the keys over at least three primaries.
          - V(replication) runs one primary, a replica on every other host, and a Sentinel on each host. Most job queues need this mode.
          - Set it for the group C(all). Changing it requires a backup and a restore.
        type: str
        choices: [cluster, replication]
        default: cluster
      valkey_instances:
        description:
          - Instances of this host.
          - Computed if not given, with the ports 7001 and 7002 in cluster mode, and 7001 in replication mode.
        type: list
        elements: dict
        options:
          port:
            description: Port for clients. The cluster bus listens on this port plus 10000.
            type: int
            required: true
          maxmemory:
            description: Memory for data, for example V(2gb). By default the instance takes an equal part of O(valkey_memory_fraction).
            type: str
          weight:
            description: Share of the hash slots that the instance gets as a primary, relative to the others' weights.
            type: float
          role:
            description: Role that the instance takes if there is a choice.
            type: str
            choices: [primary, replica]
          slots:
            description: Hash slots that the instance owns as a primary in any case, for example V(0-99 1000).
            type: str
          state:
            description: V(absent) gives the instance's slots to the others and takes it out of the cluster; it keeps running.
            type: str
            choices: [present, absent]
          settings:
            description: Server settings of this instance alone.
            type: dict
      valkey_replicas:
        description: Replicas of each primary. Each runs on another host than its primary.
        type: int
        default: 1
      valkey_users:
        description: ACL users of applications.
        type: list
        elements: dict
        default: []
        options:
          name:
            description: Name of the user.
            type: str
            required: true
          password:
            description: Password. By default it is generated and kept as C(valkey_user_NAME) in C(cluster_secrets_dir).
            type: str
            no_log: true
          rules:
            description: Rules in the words of C(ACL SETUSER). By default O(valkey_user_rules).
            type: str
      valkey_user_rules:
        description:
          - Rules of users that have none of their own. All keys and channels, all commands but the operator's, and those that delete or end the
            functions and scripts of all users.
        type: str
        default: "~* &* +@all -@admin -@dangerous +info +role -function|flush -function|delete -function|restore -function|kill -script|flush -script|kill"
      valkey_previous_passwords:
        description:
          - Passwords that stay valid beside the current one, a list by user name; for C(admin) and C(replication) too.
          - Put the old password here when a password changes, remove it when all clients have the new one.
        type: dict
        default: {}
      valkey_memory_fraction:
        description:
          - Part of the host's memory that the data of all its instances together may take.
          - Fork for saves, replication buffers and fragmentation take memory beyond that.
          - Computed if not given, 0.2 on a host of the group C(postgresql), else 0.6.
        type: float
      valkey_maxmemory_policy:
        description: What a full instance does. V(noeviction) refuses writes and never drops data; V(allkeys-lru) and the others make a cache.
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
          - Memory that the connections of all clients may take together, in bytes or as a part of the instance's limit; V(0) for any.
          - Beyond that the server closes the connection that takes most.
        type: str
        default: 50%
      valkey_save:
        description: RDB save points, each in seconds and changes. An empty list means none.
        type: list
        elements: str
        default:
          - 900 1
          - 300 10
          - 60 10000
      valkey_appendonly:
        description: Whether each write goes to an append-only file too.
        type: bool
        default: true
      valkey_appendfsync:
        description: When the append-only file is forced to disk.
        type: str
        default: everysec
        choices: [always, everysec, "no"]
      valkey_node_timeout:
        description: Milliseconds without an answer after which a node counts as failing. A failover takes up to one and a half of it and one to two seconds.
        type: int
        default: 5000
      valkey_require_full_coverage:
        description: Whether all shards refuse queries as soon as one shard is down.
        type: bool
        default: false
      valkey_replica_migration:
        description: Whether servers move replicas to primaries that have none by themselves, without regard to hosts and zones.
        type: bool
        default: false
      valkey_min_replicas_to_write:
        description: Connected replicas that a primary needs to take writes.
        type: int
        default: 0
      valkey_migration:
        description:
          - How slots move. V(atomic) lets the servers move whole ranges (Valkey 9.0 and later), V(keys) moves key by key, V(auto)
            takes the first where it can.
        type: str
        choices: [auto, keys, atomic]
        default: auto
      valkey_migration_keys_per_second:
        description: Most keys moved in a second; V(0) is no limit. Moves key by key.
        type: int
        default: 0
      valkey_migration_max_p99:
        description: Milliseconds that the servers' 99th percentile may take while slots move; V(0) is no limit. Moves key by key.
        type: float
        default: 0
      valkey_migration_max_key_mib:
        description: Size in MiB of the largest key that may be moved, because moving a key blocks its server; V(0) for any.
        type: int
        default: 64
      valkey_migration_check_room:
        description: Whether slots stay where C(maxmemory) of their new owner has no room for the keys. V(false) is for caches that evict.
        type: bool
        default: true
      valkey_respread:
        description:
          - Whether a timer on the hosts moves primaries by planned failover when one host holds so many of them that its loss
            would leave no majority, as after a failover. It needs no controller.
        type: bool
        default: true
      valkey_respread_after:
        description: Seconds for which the cluster has to have been healthy and unchanged before a primary is moved.
        type: int
        default: 20
      valkey_leaving_hosts:
        description:
          - Hosts of the group whose instances give their slots to the others and leave the cluster. C(remove_node.yml) sets
            it; the instances keep running.
        type: list
        elements: str
        default: []
      valkey_dead_hosts:
        description:
          - Hosts of the group that are gone for good; the cluster has forgotten their instances. C(remove_node.yml) and
            C(replace_node.yml) set it.
        type: list
        elements: str
        default: []
      valkey_replica_buffer:
        description: Hard limit, soft limit and seconds over the soft limit after which a primary gives up a slow replica.
        type: str
        default: 512mb 128mb 60
      valkey_backlog_size:
        description: Size of the backlog from which a replica that was away for a moment catches up without a full copy.
        type: str
        default: 64mb
      valkey_bind:
        description: Addresses to listen on, in the words of C(valkey.conf); a minus allows that an address is missing.
        type: str
        default: "* -::*"
      valkey_client_certificates:
        description:
          - Whether Valkey demands a certificate of clients (C(tls_clients)) on top of the password.
          - Valkey has one list of authorities for clients and the cluster bus, which asks for no password. So this opens the bus to every
            client's certificate, and preflight refuses it where C(host_firewall) does not close the bus ports.
        type: bool
        default: false
      valkey_settings:
        description: Any other settings of the servers, by the names of C(valkey.conf). They win over everything above.
        type: dict
        default: {}
