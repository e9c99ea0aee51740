# SPDX-License-Identifier: Apache-2.0
"""Rules over the replication of PostgreSQL: each rule is quiet on a healthy cluster and speaks when it is broken."""

from __future__ import annotations

from dataclasses import replace

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.cluster import PatroniCluster, PatroniMember
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.replication_rules import (
    REMEDIES,
    ExpectedReplication,
    ReplicationThresholds,
    build_patroni_unreachable_findings,
    check_replication,
    compute_lag,
    find_primary,
    summarize_servers,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.replication_state import (
    ArchiverState,
    PatroniClusterView,
    ReplicationSlot,
    ServerState,
    SyncStandbyNames,
    WalReceiver,
    WalSender,
    mark_stalled_replicas,
    normalize_synchronous_mode,
    parse_lsn,
    parse_patroni_view,
    parse_standby_names,
)
from hypothesis import given
from hypothesis import strategies as st

LSN = 0x3_00A0_0000
NAMES = ("node1", "node2", "node3")


def sender(name, **changes):
    """A WAL sender that has nothing left to do."""
    return replace(WalSender(name, "streaming", "quorum", LSN, 0.0), **changes)


def primary(**changes):
    """The primary node1 with two quorum standbys."""
    values = {
        "timeline": 4,
        "lsn": LSN,
        "synchronous_standby_names": 'ANY 1 ("node2","node3")',
        "senders": (sender("node2"), sender("node3")),
        "slots": (
            ReplicationSlot("node2", "physical", True, LSN, "reserved"),
            ReplicationSlot("node3", "physical", True, LSN, "reserved"),
        ),
        "archiver": ArchiverState(
            enabled=True, last_archived=2000.0, failed=3, last_failed=1000.0, last_failed_wal="0" * 24
        ),
        "xid_ages": {"postgres": 700, "orderdb": 700},
        "multixact_ages": {"postgres": 0, "orderdb": 0},
    }
    return ServerState("node1", "198.18.7.11:5432", **{**values, **changes})


def replica(name="node2", **changes):
    """A replica that has replayed all."""
    values = {
        "in_recovery": True,
        "timeline": 4,
        "lsn": LSN,
        "received_lsn": LSN,
        "receiver": WalReceiver(timeline=4),
        "replay_age_seconds": 5000.0,
    }
    return ServerState(name, f"{name}:5432", **{**values, **changes})


def member(name, **changes):
    """A member as Patroni shows it: node1 leads."""
    role, state = ("leader", "running") if name == "node1" else ("quorum_standby", "streaming")
    return replace(PatroniMember(name, role, state, host="198.18.7.11", port=5432, timeline=4), **changes)


def view(*members, paused=False, mode="quorum", count=1):
    """Patroni's view of the members; of the healthy three without any given."""
    return PatroniClusterView(
        PatroniCluster(members or tuple(member(name) for name in NAMES), paused=paused), mode, count
    )


HEALTHY = [primary(), replica("node2"), replica("node3")]
DECLARED = ExpectedReplication(NAMES, "quorum")


def evaluate(servers=None, patroni=None, declared=DECLARED, limits=None):
    """The findings as (rule, severity, where)."""
    findings = check_replication(HEALTHY if servers is None else servers, patroni or view(), declared, limits)
    return [(finding.rule, finding.severity, finding.where) for finding in findings]


def test_healthy_cluster_has_no_findings():
    assert check_replication(HEALTHY, view(), DECLARED) == []


def test_a_healthy_pair_without_patroni_has_no_findings():
    pair = [primary(synchronous_standby_names="", senders=(sender("node2"),)), replica("node2")]
    assert check_replication(pair, None, ExpectedReplication()) == []


SERVERS = {
    "a server that is down": (
        [primary(), replica("node2"), ServerState("node3", "node3:5432", error="connection refused")],
        [("server_reachable", "critical", "node3")],
    ),
    "a replica that nobody feeds": (
        [primary(senders=(sender("node2"),)), replica("node2"), replica("node3", receiver=None)],
        [("replica_streaming", "critical", "node3")],
    ),
    "a replica that catches up": (
        [primary(senders=(sender("node2"), sender("node3", state="catchup"))), *HEALTHY[1:]],
        [("replica_streaming", "warning", "node3")],
    ),
    "another timeline": (
        [primary(), replica("node2"), replica("node3", receiver=WalReceiver(timeline=3))],
        [("same_timeline", "critical", "node3")],
    ),
    "bytes behind": (
        [primary(), replica("node2"), replica("node3", lsn=LSN - 20 * 2**20, received_lsn=LSN - 20 * 2**20)],
        [("lag_bytes", "warning", "node3")],
    ),
    "many bytes behind": (
        [primary(), replica("node2"), replica("node3", lsn=LSN - 300 * 2**20, received_lsn=LSN - 300 * 2**20)],
        [("lag_bytes", "critical", "node3")],
    ),
    "seconds behind": (
        [
            primary(senders=(sender("node2", replay_lag_seconds=11.0), sender("node3"))),
            replica("node2", lsn=LSN - 1),
            replica("node3"),
        ],
        [("lag_seconds", "warning", "node2")],
    ),
    "replay paused with WAL waiting": (
        [primary(), replica("node2", lsn=LSN - 1, replay_paused=True), replica("node3")],
        [("lag_seconds", "critical", "node2"), ("replay_paused", "warning", "node2")],
    ),
    "replay stuck": (
        [primary(), replica("node2", lsn=LSN - 1, replay_stalled=True, replay_age_seconds=12.0), replica("node3")],
        [("lag_seconds", "warning", "node2")],
    ),
    "commits that hang": (
        [
            primary(
                synchronous_standby_names="ANY 2 (node2,node3)",
                senders=(sender("node2"), sender("node3", state="backup")),
            ),
            *HEALTHY[1:],
        ],
        [("commits_blocked", "critical", "node1"), ("replica_streaming", "warning", "node3")],
    ),
    "commits that wait for nobody": (
        [primary(synchronous_standby_names=""), *HEALTHY[1:]],
        [("synchronous_standbys", "critical", "node1")],
    ),
    "priority instead of quorum": (
        [primary(synchronous_standby_names="FIRST 1 (node2,node3)"), *HEALTHY[1:]],
        [("synchronous_standbys", "critical", "node1")],
    ),
    "voters that Patroni does not have": (
        [primary(synchronous_standby_names="ANY 1 (node2)"), *HEALTHY[1:]],
        [("synchronous_standbys", "warning", "node1")],
    ),
    "commits acknowledged too early": (
        [primary(synchronous_commit="local"), *HEALTHY[1:]],
        [("synchronous_commit", "warning", "node1")],
    ),
    "an unused slot": (
        [primary(slots=(ReplicationSlot("old", "logical", False, LSN - 2**30, "extended"),)), *HEALTHY[1:]],
        [("slot_active", "warning", "node1, slot old"), ("slot_retained_wal", "warning", "node1, slot old")],
    ),
    "a logical slot left on a former primary": (
        [*HEALTHY[:2], replica("node3", slots=(ReplicationSlot("old", "logical", False, LSN, "reserved"),))],
        [("slot_active", "warning", "node3, slot old")],
    ),
    "a member's slot that does not advance on a replica": (
        [*HEALTHY[:2], replica("node3", slots=(ReplicationSlot("node2", "physical", False, LSN - 2**30, "extended"),))],
        [("slot_retained_wal", "warning", "node3, slot node2")],
    ),
    "a lost slot of a removed member on a replica": (
        [*HEALTHY[:2], replica("node3", slots=(ReplicationSlot("node4", "physical", False, None, "lost"),))],
        [("slot_usable", "critical", "node3, slot node4"), ("slot_active", "warning", "node3, slot node4")],
    ),
    "a lost slot": (
        [primary(slots=(ReplicationSlot("node2", "physical", True, None, "lost"),)), *HEALTHY[1:]],
        [("slot_usable", "critical", "node1, slot node2")],
    ),
    "an archiver that fails": (
        [
            primary(
                archiver=ArchiverState(True, 1, last_failed=3000.0, last_failed_wal="0" * 24, last_archived=2000.0)
            ),
            *HEALTHY[1:],
        ],
        [("archiving", "critical", "node1")],
    ),
    "an archiver that never succeeded": (
        [primary(archiver=ArchiverState(True, failed=1, last_failed=3000.0, last_failed_wal="0" * 24)), *HEALTHY[1:]],
        [("archiving", "critical", "node1")],
    ),
    "an archiver that is slow": (
        [primary(archiver=ArchiverState(True, last_archived=1.0, backlog=16)), *HEALTHY[1:]],
        [("archive_backlog", "warning", "node1")],
    ),
    "an overridden archive_command on a replica": (
        [*HEALTHY[:2], replica("node3", archiver=ArchiverState(True, overridden="archive_command"))],
        [("archive_override", "critical", "node3")],
    ),
    "no archiver": ([primary(archiver=ArchiverState(False)), *HEALTHY[1:]], [("archiving_off", "info", "node1")]),
    "old transactions": (
        [primary(xid_ages={"orderdb": 1_500_000_000}, multixact_ages={"orderdb": 500_000_000}), *HEALTHY[1:]],
        [("xid_age", "critical", "node1, database orderdb"), ("multixact_age", "warning", "node1, database orderdb")],
    ),
    "an old prepared transaction": (
        [primary(prepared_seconds=301.5), *HEALTHY[1:]],
        [("prepared_transactions", "warning", "node1")],
    ),
    "a setting that waits": (
        [primary(), replica("node2", pending_restart=("max_connections",)), replica("node3")],
        [("pending_restart", "warning", "node2")],
    ),
    "a setting that says nothing to a primary": (
        [primary(pending_restart=("max_connections", "recovery_target_timeline")), *HEALTHY[1:]],
        [("pending_restart", "warning", "node1")],
    ),
    "only settings that say nothing to a primary": (
        [primary(pending_restart=("recovery_target", "recovery_target_timeline")), *HEALTHY[1:]],
        [],
    ),
    "the same on a replica": (
        [primary(), replica("node2", pending_restart=("recovery_target",)), replica("node3")],
        [("pending_restart", "warning", "node2")],
    ),
    "bad pages": (
        [primary(), replica("node2", checksum_failures={"orderdb": 2}), replica("node3")],
        [("data_checksums", "critical", "node2, database orderdb")],
    ),
}


@pytest.mark.parametrize(("servers", "expected"), SERVERS.values(), ids=SERVERS.keys())
def test_server_problems_are_reported(servers, expected):
    assert evaluate(servers) == expected


VIEWS = {
    "paused": (view(paused=True), [("automatic_failover", "warning", "Patroni")]),
    "a pending restart": (
        view(member("node1"), member("node2", pending_restart=True), member("node3")),
        [("pending_restart", "warning", "node2")],
    ),
    "a broken member": (
        view(member("node1"), member("node2", state="start failed"), member("node3")),
        [("member_state", "critical", "node2")],
    ),
    "a member on its way": (
        view(member("node1"), member("node2"), member("node3", state="creating replica")),
        [("member_state", "warning", "node3")],
    ),
    "asynchronous although declared quorum": (
        view(mode="off"),
        [("synchronous_mode", "critical", "Patroni"), ("synchronous_standbys", "warning", "node1")],
    ),
    "too few to wait for": (view(count=2), [("synchronous_standbys", "warning", "node1")]),
    "two leaders": (
        view(member("node1"), member("node2", role="leader", state="running"), member("node3")),
        [("one_leader", "critical", "Patroni"), ("synchronous_standbys", "warning", "node1")],
    ),
    "another leader": (
        view(member("node1", role="replica"), member("node2", role="leader", state="running"), member("node3")),
        [("split_brain", "critical", "node1"), ("synchronous_standbys", "warning", "node1")],
    ),
}


@pytest.mark.parametrize(("patroni", "expected"), VIEWS.values(), ids=VIEWS.keys())
def test_patroni_problems_are_reported(patroni, expected):
    assert evaluate(patroni=patroni) == expected


def test_declared_member_missing_from_patroni_is_reported():
    assert evaluate(declared=ExpectedReplication((*NAMES, "node4"))) == [("member_registered", "critical", "node4")]


def test_undeclared_member_is_reported():
    assert evaluate(declared=ExpectedReplication(("node1", "node2"))) == [("member_undeclared", "warning", "node3")]


def test_patroni_timeline_is_used_without_a_wal_receiver():
    servers = [primary(), replica("node2"), replica("node3", receiver=None)]
    patroni = view(member("node1"), member("node2"), member("node3", timeline=3))
    assert evaluate(servers, patroni) == [("same_timeline", "critical", "node3")]


def test_member_known_only_to_patroni_must_stream():
    patroni = view(*view().cluster.members, member("node4", role="replica"))
    assert ("replica_streaming", "critical", "node4") in evaluate(patroni=patroni, declared=ExpectedReplication())


def test_two_primaries_are_a_split_brain_and_the_leader_is_checked():
    servers = [primary(), primary(synchronous_standby_names=""), replica("node3")]
    servers[1] = replace(servers[1], name="node2", senders=(), slots=())
    assert evaluate(servers)[0] == ("split_brain", "critical", "cluster")
    assert find_primary(servers, view()).name == "node1"


def test_missing_primary_is_reported():
    servers = [replica(name) for name in NAMES]
    patroni = view(*(member(name, role="replica", state="running") for name in NAMES))
    assert evaluate(servers, patroni) == [("one_primary", "critical", "cluster"), ("one_leader", "critical", "Patroni")]


def test_standby_cluster_needs_no_writable_server():
    leader = primary(synchronous_standby_names="", in_recovery=True, receiver=WalReceiver(timeline=4))
    patroni = view(member("node1", role="standby_leader", state="streaming"), *view().cluster.members[1:], mode="off")
    assert check_replication([leader, *HEALTHY[1:]], patroni, ExpectedReplication(NAMES)) == []


def test_standby_leader_that_does_not_stream_is_reported():
    leader = primary(synchronous_standby_names="", in_recovery=True)
    patroni = view(member("node1", role="standby_leader"), *view().cluster.members[1:], mode="off")
    (finding,) = check_replication([leader, *HEALTHY[1:]], patroni, ExpectedReplication(NAMES))
    assert (finding.rule, finding.severity, finding.where) == ("replica_streaming", "critical", "node1")
    assert "primary_slot_name" in finding.remedy


def test_cascading_replication_is_accepted():
    servers = [primary(senders=(sender("node2"),)), replica("node2", senders=(sender("node3"),)), replica("node3")]
    assert evaluate(servers) == []


def test_findings_are_sorted_by_severity():
    servers = [
        primary(archiver=ArchiverState(False)),
        replica("node2", replay_paused=True),
        ServerState("node3", "x", error="no"),
    ]
    assert [severity for _rule, severity, _where in evaluate(servers)] == ["critical", "warning", "info"]


def test_unreachable_url_is_a_warning_if_another_responds():
    errors = {"https://a:8008": "no answer"}
    assert [finding.severity for finding in build_patroni_unreachable_findings(errors, answered=True)] == ["warning"]
    assert [finding.severity for finding in build_patroni_unreachable_findings(errors, answered=False)] == ["critical"]


def test_every_remedy_is_used_and_is_a_sentence():
    assert all(remedy.endswith(".") and remedy[0].isupper() for remedy in REMEDIES.values())
    broken = {rule for _servers, expected in SERVERS.values() for rule, _severity, _where in expected}
    broken |= {rule for _view, expected in VIEWS.values() for rule, _severity, _where in expected}
    assert set(REMEDIES) - broken == {
        *("slot_lag", "slot_missing", "slot_undeclared"),
        "patroni_reachable",
        "one_primary",
        "member_registered",
        "member_undeclared",
        "rewind_privileges",
        "scheduled_action",
    }


@given(st.integers(0, 2**64 - 1))
def test_lsns_are_parsed(value):
    assert parse_lsn(f"{value >> 32:X}/{value & 0xFFFFFFFF:X}") == value


@pytest.mark.parametrize("text", ["", "16", "16/", "/16", "16/B374D848F", "g/1"])
def test_invalid_lsns_are_rejected(text):
    with pytest.raises(OperationError, match="is not an LSN"):
        parse_lsn(text)


def quote(name):
    """Quote a name as PostgreSQL does."""
    return '"' + name.replace('"', '""') + '"'


@given(
    st.sampled_from(["ANY", "FIRST", "any", "first"]),
    st.integers(1, 99),
    st.lists(st.text(st.characters(exclude_characters="\0", exclude_categories=["Cs"]), min_size=1), min_size=1),
)
def test_standby_names_round_trip(method, count, names):
    text = f"{method} {count} ({', '.join(map(quote, names))})"
    assert parse_standby_names(text) == SyncStandbyNames(method.lower(), count, tuple(names))


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("", SyncStandbyNames()),
        ("node2", SyncStandbyNames("first", 1, ("node2",))),
        ('"node-2"', SyncStandbyNames("first", 1, ("node-2",))),
        ("node2, node3", SyncStandbyNames("first", 1, ("node2", "node3"))),
        ("2 (node2,node3)", SyncStandbyNames("first", 2, ("node2", "node3"))),
        ("*", SyncStandbyNames("first", 1, ("*",))),
        ("ANY 1(node2)", SyncStandbyNames("any", 1, ("node2",))),
    ],
)
def test_other_forms_of_standby_names(text, expected):
    assert parse_standby_names(text) == expected


@pytest.mark.parametrize("text", ["ANY 1 ()", "a b", "ANY (node2)", '"open'])
def test_invalid_standby_names_are_rejected(text):
    with pytest.raises(OperationError):
        parse_standby_names(text)


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        (True, "on"),
        (False, "off"),
        ("on", "on"),
        ("quorum", "quorum"),
        ("off", "off"),
        (None, "off"),
        ("Quorum", "quorum"),
    ],
)
def test_modes_are_normalized(value, expected):
    assert normalize_synchronous_mode(value) == expected


def test_patroni_responses_are_parsed():
    answer = {"members": [{"name": "node1", "role": "leader", "state": "running", "timeline": 4}], "pause": True}
    read = parse_patroni_view(answer, {"synchronous_mode": "quorum", "synchronous_node_count": 2})
    assert (read.cluster.paused, read.synchronous_mode, read.synchronous_node_count) == (True, "quorum", 2)


@given(st.integers(0, 2**33), st.integers(0, 2**33), st.integers(1, 2**30), st.integers(0, 2**30))
def test_lag_is_never_negative_and_severity_grows_with_it(at_primary, at_replica, warning, more):
    servers = [primary(lsn=at_primary, slots=()), replica("node2", lsn=at_replica, received_lsn=at_replica)]
    behind, _seconds = compute_lag(servers[0], servers[1], None)
    assert behind == max(0, at_primary - at_replica)
    limits = replace(ReplicationThresholds(), lag_bytes=(warning, warning + more))
    severities = [severity for rule, severity, _where in evaluate(servers, limits=limits) if rule == "lag_bytes"]
    expected = "critical" if behind >= warning + more else "warning" if behind >= warning else None
    assert severities == ([expected] if expected else [])


@given(st.integers(0, 3), st.integers(0, 3), st.integers(0, 3), st.integers(0, 3))
def test_replay_is_stalled_only_with_pending_wal_and_no_progress(lsn, received, later_lsn, later_received):
    first = replica(lsn=lsn, received_lsn=received)
    second = replica(lsn=later_lsn, received_lsn=later_received)
    stalled = mark_stalled_replicas([first], [second])[0].replay_stalled
    assert stalled == (received > lsn and later_received > later_lsn and lsn == later_lsn)


def test_reporting_replica_lags_only_if_it_does_not_receive():
    def lag_rules(tags, **state):
        servers = [primary(lsn=LSN + (1 << 30), slots=()), replica("node2", **state)]
        found = evaluate(servers, view(member("node1"), member("node2", tags=tags)))
        return [rule for rule, _severity, where in found if rule.startswith("lag_") and where == "node2"]

    reporting = {"nofailover": True, "nosync": True, "noloadbalance": True}
    assert lag_rules(reporting, received_lsn=LSN + (1 << 30)) == []
    assert lag_rules(reporting, received_lsn=LSN) == ["lag_bytes"]
    assert lag_rules({"nofailover": True}, received_lsn=LSN + (1 << 30)) == ["lag_bytes"]


def test_summary_has_roles_and_lag():
    servers = [primary(), replica("node2", lsn=LSN - 10), ServerState("node3", "node3:5432", error="refused")]
    shown = [(line["role"], line["lag_bytes"], line["sync_state"]) for line in summarize_servers(servers, view())]
    assert shown == [("primary", None, None), ("replica", 10, "quorum"), ("unknown", None, None)]


def test_missing_rewind_privileges_are_reported_for_the_rewind_user():
    servers = [primary(rewind_lacks=("pg_stat_file(text, boolean)",)), *HEALTHY[1:]]
    assert evaluate(servers) == []
    declared = replace(DECLARED, rewinds=True)
    assert evaluate(servers, declared=declared) == [("rewind_privileges", "warning", "node1, pg_rewind user")]
    assert evaluate(declared=declared) == []
