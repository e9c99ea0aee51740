# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Select the status queries for a playbook or for the preconditions of an action, and assign them to hosts. No I/O."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping, Sequence
from typing import Any

from ...patroni.preconditions import list_blocking_rule_ids

# Maps the name of each selected query to the options that override those in `cluster_plan`.
QuerySelection = dict[str, dict[str, Any]]

STATUS_QUERIES = ("host", "haproxy", "pgbouncer", "backup", "patroni", "routes", "etcd", "valkey", "imports")
OPTIONAL_QUERIES = {
    # The served certificates and the sources of restarts, which the status tables do not show.
    "details": ("served",),
    "checks": ("programs", "destinations", "clients", "member", "requirements", "replication", "shards"),
    "queries": ("queries",),
    "tuning": ("tuning",),
    "trends": ("trends",),
}
ALL_QUERIES = (*STATUS_QUERIES, *(name for names in OPTIONAL_QUERIES.values() for name in names))
# Cluster-wide queries run on one host of a group. All others run on every host.
GROUPS = {
    "patroni": "postgresql",
    "routes": "postgresql",
    "etcd": "etcd",
    "valkey": "valkey",
    "replication": "postgresql",
    "shards": "valkey",
    "trends": "monitoring",
}
# The query that each precondition needs.
PRECONDITION_QUERIES = {
    "etcd_alarm": "etcd",
    "etcd_quorum": "etcd",
    "automatic_failover": "patroni",
    "scheduled_action": "patroni",
    "operation_unfinished": "host",
    "startup_requirement": "requirements",
    "data_requirement": "requirements",
}
# The age from which a transaction is reported.
LONG_TRANSACTION_SECONDS = 60


def select_status_queries(include: Mapping[str, bool]) -> QuerySelection:
    """Return the status queries, and those of each entry of OPTIONAL_QUERIES that is true in `include`."""
    optional = (name for part, is_included in include.items() if is_included for name in OPTIONAL_QUERIES[part])
    selection: QuerySelection = {name: {} for name in (*STATUS_QUERIES, *optional)}
    return selection if include.get("details") else {**selection, "host": {"held": False}}


def select_precondition_queries(action: str) -> QuerySelection:
    """Return the queries that an action needs. A repair does not wait for services that it does not depend on."""
    selection: QuerySelection = {PRECONDITION_QUERIES[rule]: {} for rule in list_blocking_rule_ids(action)}
    if "host" in selection:
        # Only the records of operations are needed.
        selection["host"] = {"certificates": "", "units": [], "held": False, "watchdog": ""}
    if action in ("roll", "switchover"):
        # These actions choose a new primary, which empties unlogged tables.
        selection |= {"requirements": {}, "member": {}}
    return selection


def select_queries_for_host(
    host: str, groups: Mapping[str, Sequence[str]], names: Collection[str], unreachable: Collection[str] | None = None
) -> list[str]:
    """Return the queries among `names` that run on a host.

    `groups` lists the eligible hosts by group. On a retry, `unreachable` lists the hosts that did not respond,
    and only their cluster-wide queries are reassigned.
    """
    candidates = {name: list(groups.get(GROUPS[name], ())) for name in names if name in GROUPS}
    if unreachable is None:
        return [name for name in names if name not in GROUPS or candidates[name][:1] == [host]]
    failed = {name: hosts for name, hosts in candidates.items() if hosts and hosts[0] in unreachable}
    return [
        name for name, hosts in failed.items() if host == next((one for one in hosts if one not in unreachable), "")
    ]


def build_local_query_arguments(name: str, /, **options: object) -> dict[str, str]:
    """Return the `_status` module arguments for a single local query."""
    return {"questions": json.dumps({name: {"candidates": [{}], "options": options}})}
