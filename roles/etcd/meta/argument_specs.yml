---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: The consensus store under Patroni
    description:
      - Runs an etcd member on every host of the group C(etcd), with mutual TLS between members and for clients, users
        with rights on their own keys, and automatic compaction.
      - Members are started together the first time. Later they are restarted one at a time, and only while all others
        are healthy. A member that has data is never bootstrapped again.
      - A member that is new to a running cluster, or lost its data, joins as a learner and votes once it has caught up.
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.1.0
    options:
      etcd_timing:
        type: str
        choices: [fast, standard, patient]
        description: Profile of heartbeat and election timeout; the same as Patroni's. Computed if not given, from C(patroni_timing).
      etcd_data_dir:
        type: path
        default: "/var/lib/etcd/{{ cluster_name }}"
        description: Folder of the member's data, below a folder that exists.
      etcd_quota_mebibytes:
        type: int
        default: 2048
        description: Size of the database, in MiB, at which etcd takes no more writes and raises an alarm.
      etcd_compaction_retention:
        type: str
        default: 1h
        description: Age, with unit, after which old revisions are removed.
      etcd_snapshot_count:
        type: int
        default: 10000
        description: Number of log entries between two snapshots. Fewer need less memory.
      etcd_log_level:
        type: str
        choices: [debug, info, warn, error]
        default: info
        description: What the members log.
      etcd_peer_name:
        type: str
        default: ""
        description:
          - With C(tls_provider=own), a DNS name that every C(etcd.pem) has and no other certificate; members demand it of each other.
          - If it is empty, every certificate of the members' authority opens the port for peers.
          - The collection's own certificates have the name C(etcd-peer), whatever is set here.
      etcd_extra_environment:
        type: dict
        default: {}
        description: More settings, as C(ETCD_…) names and values. They come last.
      etcd_restart_patience:
        type: int
        default: 30
        description: Seconds to wait, before a member is restarted, until all members are healthy.
      etcd_join_patience:
        type: int
        default: 300
        description: Seconds in which a member that joins a running cluster has to catch up before it may vote.
      etcd_users:
        type: list
        elements: dict
        default:
          - name: patroni
            password: "{{ cluster_etcd_patroni_password }}"
            permissions:
              - prefix: "/service/{{ cluster_name }}/"
                kind: readwrite
        description: Users beside C(root). Each has a role of its own name.
        options:
          name:
            type: str
            required: true
            description: Name of the user.
          password:
            type: str
            required: true
            description: Password of the user.
          permissions:
            type: list
            elements: dict
            default: []
            description: What the user may do.
            options:
              prefix:
                type: str
                required: true
                description: Beginning of the keys.
              kind:
                type: str
                choices: [read, write, readwrite]
                default: readwrite
                description: The right.
      etcd_previous_root_passwords:
        type: list
        elements: str
        default: []
        description: Passwords that C(root) may still have, where C(cluster_etcd_root_password) is the inventory's and was changed there.
