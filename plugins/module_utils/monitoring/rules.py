# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Declare the rules of check.yml. The metrics, the report and docs/check_rules.md are derived from this table. No I/O."""

from __future__ import annotations

from typing import NamedTuple

INFO, WARNING, CRITICAL, EITHER = "info", "warning", "critical", "warning or critical"


class Rule(NamedTuple):
    """A health check rule.

    name: the `rule` of its findings.
    severity: the severity of its findings, or EITHER if that depends on a threshold.
    engine: the `engine` label under which holdfast-metrics evaluates it. The `host`, `member` and `balancer` rules run on each host,
        and the others on one host per engine. Empty if only check.yml can, because it needs the controller, all hosts or the journal.
    runbook: a page in docs/runbooks, without the extension. Required if the rule can be critical, unless `expected` links to a guide.
    expected: the healthy state, in Markdown. Links are relative to docs.
    variables: the role variables that the check reads, such as a threshold. It receives their values under the key `variables`.
    """

    name: str
    severity: str
    engine: str
    runbook: str
    expected: str
    variables: tuple[str, ...] = ()


# fmt: off
RULES_BY_COMPONENT = {
    "Hosts and services": (
        Rule("host_reachable", CRITICAL, "", "host-lost", "Ansible can reach the host."),
        Rule("data_mounted", CRITICAL, "", "service-down", "Every [data file system](host_resources.md#mounts) is mounted."),
        Rule("service_active", CRITICAL, "host", "service-down", "All services of the host are active."),
        Rule("agent_current", EITHER, "", "service-down",
             "All helper services are installed, intact and from the current collection version."),
        Rule("member_address", CRITICAL, "", "",
             "etcd, Patroni and Valkey advertise the inventory addresses. See [Change IP addresses](renumber.md)."),
        Rule("firewall_loaded", CRITICAL, "host", "drift", "The collection's nftables table is loaded."),
        Rule("restarts_prevented", WARNING, "host", "", "Package upgrades and needrestart do not restart cluster services."),
        Rule("operation_unfinished", EITHER, "", "run-interrupted",
             "No restore, clone, disaster recovery, upgrade or rotation is [unfinished](runbooks/run-interrupted.md)."),
        Rule("check_completed", CRITICAL, "", "service-down", "The checks of each component completed."),
    ),
    "Certificates": (
        Rule("certificate_expiry", EITHER, "host", "certificates",
             "All certificates, including the CAs, are valid for more than 30 (7) days."),
        Rule("certificate_in_use", CRITICAL, "", "certificates",
             "Every server presents the certificate on disk and accepts the cluster's certificates."),
        Rule("ca_shared", CRITICAL, "", "secrets-directory", "All hosts trust a common CA."),
        Rule("ca_known", CRITICAL, "", "secrets-directory", "The secret store contains the CA that the hosts trust."),
        Rule("ca_separation", WARNING, "", "", "etcd, Patroni and the Valkey cluster bus do not trust the client CA."),
    ),
    "Load balancers and pools": (
        Rule("vip_assigned", CRITICAL, "", "clients-cannot-connect", "Exactly one host holds the virtual IP."),
        Rule("haproxy_reachable", CRITICAL, "balancer", "clients-cannot-connect", "HAProxy responds on its admin socket."),
        Rule("pgbouncer_reachable", CRITICAL, "balancer", "clients-cannot-connect", "PgBouncer responds on its admin socket."),
        Rule("routes_to_leader", CRITICAL, "balancer", "clients-cannot-connect",
             "HAProxy routes read-write connections only to the Patroni leader."),
        Rule("routes_to_replicas", WARNING, "balancer", "", "HAProxy has backends for read-only and synchronous connections."),
        Rule("route_query", EITHER, "balancer", "clients-cannot-connect",
             "A test query succeeds through each balancer, and read-write queries reach the primary."),
        Rule("pool_paused", WARNING, "balancer", "", "No PgBouncer database is paused."),
        Rule("pool_settings", WARNING, "", "", "No session settings remain on idle pooled connections."),
        Rule("pool_cursors", WARNING, "", "", "No `WITH HOLD` cursors remain on idle pooled connections."),
        Rule("pool_locks", WARNING, "", "", "No idle pooled connection holds a session-level advisory lock."),
        Rule("pool_transactions", WARNING, "", "",
             "No pooled transaction has been open for more than 5 seconds, which would block a switchover."),
        Rule("driver_errors", WARNING, "", "", "The logs of the last 24 hours contain no driver errors caused by transaction pooling."),
        Rule("projection_stalled", WARNING, "", "", "No Marten projection has been stalled for 5 minutes."),
    ),
    "PostgreSQL and Patroni": (
        Rule("server_reachable", CRITICAL, "postgresql", "service-down", "Every PostgreSQL server accepts connections."),
        Rule("patroni_reachable", EITHER, "postgresql", "no-primary", "The Patroni REST API responds. Critical if no member responds."),
        Rule("one_primary", CRITICAL, "postgresql", "no-primary", "Exactly one server accepts writes."),
        Rule("one_leader", CRITICAL, "postgresql", "no-primary", "Patroni has exactly one leader."),
        Rule("split_brain", CRITICAL, "postgresql", "two-primaries", "Only the Patroni leader accepts writes."),
        Rule("member_registered", CRITICAL, "postgresql", "replica-behind", "All inventory members are registered in Patroni."),
        Rule("member_undeclared", WARNING, "postgresql", "replica-behind", "All Patroni members are in the inventory."),
        Rule("member_state", EITHER, "postgresql", "replica-behind",
             "All members are running or streaming. A member that is starting or being cloned causes a warning."),
        Rule("replica_streaming", EITHER, "postgresql", "replica-behind",
             "All replicas, and the leader of a standby cluster, are streaming. A replica that is catching up causes a warning."),
        Rule("same_timeline", CRITICAL, "postgresql", "replica-behind", "All replicas are on the primary's timeline."),
        Rule("rewind_privileges", WARNING, "postgresql", "replica-behind",
             "The `rewinder` user has the privileges that `pg_rewind` requires."),
        Rule("lag_bytes", EITHER, "postgresql", "replica-behind", "Replay lag is below 16 MiB (256 MiB)."),
        Rule("lag_seconds", EITHER, "postgresql", "replica-behind", "Replay lag is below 10 (60) seconds."),
        Rule("synchronous_mode", EITHER, "postgresql", "commits-hang",
             "Patroni uses the configured synchronous mode. A stricter mode causes a warning."),
        Rule("synchronous_standbys", EITHER, "postgresql", "commits-hang",
             "The primary has the synchronous standbys that the mode requires."),
        Rule("synchronous_commit", WARNING, "postgresql", "", "`synchronous_commit` does not weaken the synchronous mode."),
        Rule("commits_blocked", CRITICAL, "postgresql", "commits-hang",
             "Enough synchronous standbys are streaming for commits to complete."),
        Rule("timing_drift", WARNING, "postgresql", "", "Patroni's `ttl`, `loop_wait` and `retry_timeout` match `patroni_timing`."),
        Rule("automatic_failover", WARNING, "postgresql", "", "Patroni is not paused."),
        Rule("scheduled_action", WARNING, "postgresql", "", "No Patroni switchover or restart is scheduled."),
        Rule("startup_requirement", CRITICAL, "", "missing-files",
             "Every member has the [files](preconditions.md#required-files) that PostgreSQL needs to start."),
        Rule("data_requirement", EITHER, "", "missing-files",
             "Every member has the [files](preconditions.md#required-files) that the primary's data needs."),
        Rule("replay_paused", WARNING, "postgresql", "", "WAL replay is not paused."),
        Rule("pending_restart", WARNING, "postgresql", "", "No parameter change is pending a restart."),
        Rule("setting_drift", WARNING, "member", "drift", "All parameters match the inventory, with no `ALTER SYSTEM` overrides."),
        Rule("slot_active", WARNING, "postgresql", "",
             "All replication slots are active, except the copies that Patroni keeps on replicas."),
        Rule("slot_usable", CRITICAL, "postgresql", "replica-behind", "No replication slot has been invalidated."),
        Rule("slot_lag", WARNING, "postgresql", "logical-slots", "Every logical slot is less than 256 MiB behind."),
        Rule("slot_missing", WARNING, "postgresql", "logical-slots", "Each declared logical slot exists on every promotable member."),
        Rule("slot_undeclared", WARNING, "postgresql", "logical-slots", "All logical slots are declared in the inventory."),
        Rule("slot_recreated", CRITICAL, "member", "logical-slots",
             "No declared logical slot has been recreated, as happens after a restore."),
        Rule("slot_retained_wal", EITHER, "postgresql", "disk-full", "Every slot retains less than 1 GiB (8 GiB) of WAL."),
        Rule("wal_retention_space", WARNING, "member", "disk-full",
             "The WAL that `max_slot_wal_keep_size` and `max_wal_size` allow fits into the free disk space."),
        Rule("data_retained", WARNING, "member", "disk-full",
             "No data from before a restore or a major upgrade has been kept for 30 days."),
        Rule("archiving", CRITICAL, "postgresql", "archiving", "The last attempt to archive WAL succeeded."),
        Rule("archive_override", CRITICAL, "postgresql", "archiving", "The archive settings are not overridden with `ALTER SYSTEM`."),
        Rule("archiving_off", INFO, "postgresql", "", "`archive_mode` is on."),
        Rule("archive_backlog", EITHER, "postgresql", "archiving", "Fewer than 16 (128) WAL files are waiting to be archived."),
        Rule("xid_age", EITHER, "postgresql", "old-transactions",
             "The transaction ID age of every database is below 500 million (1.5 billion)."),
        Rule("multixact_age", EITHER, "postgresql", "old-transactions",
             "The multixact ID age of every database is below 500 million (1.5 billion)."),
        Rule("prepared_transactions", EITHER, "postgresql", "old-transactions",
             "No prepared transaction is older than 5 minutes (1 hour)."),
        Rule("data_checksums", CRITICAL, "postgresql", "data-loss", "There are no page checksum failures."),
        Rule("unlogged_tables", WARNING, "member", "drift",
             "There are no unlogged tables, which lose their contents when the primary changes."),
        Rule("replica_identity", WARNING, "member", "drift", "Every published table has a replica identity."),
        Rule("collation_version", WARNING, "member", "drift", "No index was built with an outdated collation version."),
        Rule("password_expiry", WARNING, "member", "drift", "No user's password expires within the next 30 days."),
        Rule("import_replicating", EITHER, "member", "import", "Every unfinished import follows its source and has not blocked it."),
        Rule("import_retained_wal", CRITICAL, "member", "import",
             "No import makes its source keep half of `import_max_retained_wal` or of its `max_slot_wal_keep_size`."),
        Rule("undeclared_logins", INFO, "member", "", "Only declared users can log in."),
    ),
    "etcd": (
        Rule("etcd_quorum", CRITICAL, "etcd", "etcd-quorum", "A majority of the voting members is healthy."),
        Rule("etcd_quorum_margin", WARNING, "etcd", "", "The cluster can tolerate another member failure."),
        Rule("etcd_leader", EITHER, "etcd", "etcd-quorum", "All members agree on the leader."),
        Rule("etcd_members", CRITICAL, "etcd", "etcd-member", "The membership matches the inventory."),
        Rule("etcd_member_down", WARNING, "etcd", "", "All members respond."),
        Rule("etcd_even_members", WARNING, "etcd", "", "The number of voting members is odd."),
        Rule("etcd_learner", WARNING, "etcd", "", "No member is still a learner."),
        Rule("etcd_lag", WARNING, "etcd", "", "No member is lagging behind the leader."),
        Rule("etcd_alarm", CRITICAL, "etcd", "etcd-full", "No alarm is active."),
        Rule("etcd_size", WARNING, "etcd", "etcd-full", "The database is not approaching its quota."),
        Rule("etcd_auth_off", WARNING, "etcd", "", "Authentication is enabled."),
        Rule("etcd_versions", WARNING, "etcd", "", "All members run the same version."),
    ),
    "Valkey": (
        Rule("node_unreachable", CRITICAL, "valkey", "valkey-instance", "All declared nodes respond."),
        Rule("node_failed", CRITICAL, "valkey", "valkey-instance", "No node is flagged as failed."),
        Rule("node_suspected", WARNING, "valkey", "", "No node is flagged as possibly failed."),
        Rule("node_busy", CRITICAL, "valkey", "valkey-writes", "No script is blocking a node."),
        Rule("node_not_joined", CRITICAL, "valkey", "valkey-slots", "All declared nodes have joined the cluster."),
        Rule("node_undeclared", WARNING, "valkey", "", "All nodes and Sentinels are in the inventory."),
        Rule("writes_rejected", CRITICAL, "valkey", "valkey-writes", "All primaries accept writes."),
        Rule("slots_uncovered", CRITICAL, "valkey", "valkey-slots", "Every slot has a reachable owner."),
        Rule("slots_two_owners", CRITICAL, "valkey", "valkey-slots", "No slot has more than one owner."),
        Rule("slots_open", WARNING, "valkey", "", "No slot is in the importing or migrating state."),
        Rule("primaries_too_few", CRITICAL, "valkey", "valkey-slots", "At least three primaries with slots are reachable."),
        Rule("topology_disagreement", CRITICAL, "valkey", "valkey-slots", "All nodes agree on slot owners, roles and epochs."),
        Rule("epoch_collision", WARNING, "valkey", "", "Every primary has a unique configuration epoch."),
        Rule("gossip_interval", WARNING, "valkey", "", "No node still uses the temporary gossip interval from cluster creation."),
        Rule("host_holds_majority", EITHER, "valkey", "valkey-instance",
             "No host runs enough primaries for its failure to prevent an election."),
        Rule("zone_holds_majority", WARNING, "valkey", "", "No zone contains enough primaries for its failure to prevent an election."),
        Rule("replicas_missing", EITHER, "valkey", "valkey-instance",
             "Every primary has the configured number of replicas. Critical if it has none."),
        Rule("replica_link_down", EITHER, "valkey", "valkey-instance",
             "All replication links are up. A synchronization in progress causes a warning."),
        Rule("replica_lag", EITHER, "valkey", "valkey-instance", "Replication lag is within the limits of `valkey_replication_check`."),
        Rule("replica_link_idle", WARNING, "valkey", "", "Every replica has recently received data from its primary."),
        Rule("replica_older", WARNING, "valkey", "valkey-instance", "No replica runs an older version than its primary."),
        Rule("replica_on_primary_host", CRITICAL, "valkey", "valkey-instance", "No replica is on the same host as its primary."),
        Rule("replica_in_primary_zone", WARNING, "valkey", "", "No replica is in the same zone as its primary."),
        Rule("databases_differ", WARNING, "valkey", "", "All nodes have the same number of databases."),
        Rule("functions_missing", CRITICAL, "valkey", "valkey-functions", "Every function library is loaded on all primaries."),
        Rule("functions_differ", WARNING, "valkey", "valkey-functions", "Function libraries are identical on all primaries."),
        Rule("primary_missing", CRITICAL, "valkey", "valkey-sentinel",
             "In replication mode, a majority of the Sentinels agree on a running primary."),
        Rule("primary_route", CRITICAL, "valkey", "valkey-sentinel", "In replication mode, all balancers route to the primary."),
        Rule("replica_misdirected", CRITICAL, "valkey", "valkey-sentinel", "In replication mode, all replicas replicate from the primary."),
        Rule("sentinel_unhealthy", WARNING, "valkey", "valkey-sentinel", "Every Sentinel can perform a failover."),
    ),
    "Backups": (
        Rule("backup_catalog_readable", CRITICAL, "", "service-down",
             "The backup catalog can be read on every host that runs backup jobs."),
        Rule("backup_overdue", CRITICAL, "backup", "backups",
             "Each engine, pgBackRest repository and failing dump job has a backup within `backup_limits`. "
             "Informational for a new schedule."),
        Rule("backup_unverified", CRITICAL, "backup", "backups",
             "A restore drill has verified a backup within the age limit. Informational for a new schedule."),
        Rule("backup_drill_failed", CRITICAL, "backup", "backups",
             "No restore drill has failed since the last verified backup in the same repository."),
        Rule("backup_verification_unreadable", WARNING, "backup", "", "All restore drill results are readable."),
        Rule("backup_broken", WARNING, "backup", "", "All listed backups are complete."),
        Rule("backup_repository_unreachable", CRITICAL, "backup", "archiving", "All repositories and off-site targets are reachable."),
        Rule("backup_job_off", CRITICAL, "backup", "backups", "All backup timers are active."),
        Rule("backup_job_never_ran", WARNING, "backup", "backups", "Every job that has been due has run at least once."),
        Rule("backup_job_failed", WARNING, "backup", "", "The last run of every job succeeded."),
        Rule("backup_unlocked", CRITICAL, "backup", "backups", "The last check of the buckets with `locked: true` confirmed their locks."),
        Rule("backup_unprotected", WARNING, "backup", "backups", "The backup host has space for the protected copy of its repository."),
        Rule("backup_repository_space", WARNING, "backup", "backups",
             "Each local repository has space for two more full backups and their WAL."),
        Rule("backup_missing", EITHER, "backup", "backups",
             "Every repository has a backup that can be rolled forward to the current timeline. Only a warning during a backup."),
        Rule("backup_archive_gap", CRITICAL, "backup", "archiving",
             "No WAL is missing after the latest backup. Gaps between older backups are informational."),
        Rule("backup_history_missing", EITHER, "backup", "archiving",
             "The current timeline's history file is archived. Only a warning if that timeline has a backup."),
        Rule("backup_foreign_timeline", CRITICAL, "backup", "archiving", "No other server has archived a timeline to this stanza."),
        Rule("backup_checksum_errors", CRITICAL, "backup", "backups", "The latest physical backup has no page checksum errors."),
        Rule("backup_passphrase", CRITICAL, "", "backups", "The controller's passphrases open every repository and off-site target."),
        Rule("backup_destination_shared", CRITICAL, "", "backups", "No other cluster is using a repository or an off-site prefix."),
        Rule("secret_store_copy", WARNING, "", "backups", "Every repository and off-site target has a current copy of the secret store."),
    ),
}
# fmt: on
RULES = {rule.name: rule for rules in RULES_BY_COMPONENT.values() for rule in rules}


def find_runbook(name: str) -> str:
    """Return the path of a rule's runbook in the collection, or an empty string."""
    return f"docs/runbooks/{RULES[name].runbook}.md" if name in RULES and RULES[name].runbook else ""
