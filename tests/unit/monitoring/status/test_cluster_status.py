# SPDX-License-Identifier: Apache-2.0
"""The exact status output and findings of a healthy and a degraded cluster."""

from __future__ import annotations

import copy
import json
import re
import textwrap

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.formatting import format_size
from ansible_collections.holdfast.persistence.plugins.module_utils.health import Finding
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.status import (
    cluster_checks,
    cluster_status,
    host_parsers,
)
from ansible_collections.holdfast.persistence.plugins.plugin_utils.monitoring.report import terminal
from hypothesis import given
from hypothesis import strategies as st

ADDRESSES = {"node1": "198.18.7.11", "node2": "198.18.7.12"}
VIP = "198.18.7.100"


def build_member(name, role, **changes):
    """A member as patroni_cluster_info returns it."""
    state = "running" if role == "leader" else "streaming"
    return {"name": name, "role": role, "state": state, "timeline": 3, "lag": 0, "pending_restart": False, **changes}


def build_stats(*up):
    """Answers of haproxy_info whose front ends send to these servers, in the order of model.FRONTENDS."""
    names = ("read_write_members", "read_only_members", "synchronous_members")
    servers = [[{"name": name, "up": name in names_up} for name in ADDRESSES] for names_up in up]
    return {
        "error": "",
        "frontends": {},
        "backends": {name: {"servers": found} for name, found in zip(names, servers, strict=True)},
    }


def build_node(identity, address, port, **changes):
    """A node as valkey_cluster_info returns it."""
    values = {
        "role": "primary", "primary": "", "slots": "0-16383", "open_slots": "", "error": "", "link_up": True,
        "lag_bytes": None, "keys": 12, "used_memory": 3 * 2**20, "max_memory": 2**30,
    }  # fmt: skip
    return {"id": identity, "address": address, "port": port, **values, **changes}


POOL = {
    "database": "orderdb", "user": "orderuser", "mode": "transaction", "clients_active": 8, "clients_waiting": 1,
    "servers_active": 4, "servers_idle": 2, "longest_wait": 0.25,
}  # fmt: skip
DATABASE = {"name": "orderdb", "paused": False}


def build_probe_result(result):
    """An answer of the action `ask`."""
    return {"answered_by": "", "errors": [], "result": result}


def build_results():
    """Answers of two healthy hosts."""
    return {
        "host": [
            build_probe_result({
                "units": [{"name": "patroni.service", "state": "active"}, {"name": "etcd.service", "state": "active"}],
                "addresses": [address, *([VIP] if name == "node1" else [])],
                "certificates": [{"file": "ca.crt", "days_left": 3649}, {"file": "etcd.pem", "days_left": 364}],
            })
            for name, address in ADDRESSES.items()
        ],
        "haproxy": [build_stats(["node1"], ["node2"], ["node2"]) for _name in ADDRESSES],
        "pgbouncer": [
            {"error": "", "version": "1.24", "pools": [POOL], "databases": [DATABASE]},
            {"error": "", "version": "1.24", "pools": [], "databases": [DATABASE]},
        ],
        "patroni": [
            {
                "answered_by": "https://198.18.7.11:8008",
                "errors": [],
                "result": {
                    "leader": "node1",
                    "timeline": 3,
                    "synchronous": ["node2"],
                    "config": {"ttl": 20, "loop_wait": 5, "retry_timeout": 5, "synchronous_mode": "quorum"},
                    "members": [build_member("node1", "leader", lag=None), build_member("node2", "quorum_standby", lag=1536)],
                },
            },
            {},
        ],
        "etcd": [
            {
                "errors": [],
                "result": {
                    "findings": [],
                    "cluster": {
                        "leader": "node2",
                        "members": [
                            {"name": name, "error": "", "status": {"version": "3.5.16", "db_size": 20480}}
                            for name in ADDRESSES
                        ],
                    },
                },
            },
            {},
        ],
        "valkey": [
            {
                "errors": [],
                "result": {
                    "state": "ok", "slots_ok": 16384, "slots_assigned": 16384, "primaries": 1, "replicas": 1,
                    "agree": True, "keys": 12,
                    "nodes": [
                        build_node("a", "198.18.7.11", 7001),
                        build_node("b", "198.18.7.12", 7002, role="replica", primary="a", slots="", lag_bytes=0),
                    ],
                },
            },
            {},
        ],
    }  # fmt: skip


def build(reported=None, **changes):
    """The model of these answers."""
    values = {
        "cluster": "lab", "time": "2026-11-23 00:20:00 UTC", "timing": "fast", "vip": VIP, "addresses": ADDRESSES,
        "engines": ["etcd", "patroni", "valkey"], "answers": reported or build_results(),
    }  # fmt: skip
    return cluster_status.build_cluster_status(**{**values, **changes})


def render_screen(lines):
    """Lines as the text that a golden text is compared with."""
    return "\n".join(lines).strip("\n") + "\n"


def assert_golden(text):
    """A golden text as it stands in this file, without the indentation of the code."""
    return textwrap.dedent(text).lstrip("\n")


@pytest.mark.parametrize(
    ("state", "line"),
    [
        ({"lease": {"seconds": 3.0, "blocker": ""}}, "on, lease 3 s"),
        ({"lease": {"seconds": 3.0, "blocker": "Patroni is paused"}}, "OFF (Patroni is paused)"),
        (
            {"units": [{"name": "patroni-fencing.service", "state": "failed"}]},
            "OFF (patroni-fencing is not running on node1)",
        ),
    ],
)
def test_status_says_whether_fast_failover_applies(state, line):
    model = build()
    model["hosts"][0] |= state
    assert f"  fast failover: {line}" in terminal.render_status(model)


def test_healthy_cluster_output():
    assert render_screen(terminal.render_status(build())) == assert_golden("""
        lab: 2 hosts, timing profile fast, virtual IP 198.18.7.100 on node1  (2026-11-23 00:20:00 UTC)

        HOSTS
          host   address       services  certificates
          node1  198.18.7.11  2 running      364 days
          node2  198.18.7.12  2 running      364 days

        POSTGRESQL  leader node1, quorum commit with node2, ttl 20 s, loop_wait 5 s, retry_timeout 5 s
          member  role            state      timeline      lag  note
          node1   leader          running           3
          node2   quorum standby  streaming         3  1.5 KiB
          fast failover: OFF (patroni_primary_lease is 0)

        ETCD  leader node2, 2 of 2 healthy
          member  role      health   version  database
          node1   follower  healthy  3.5.16     20 KiB
          node2   leader    healthy  3.5.16     20 KiB

        ROUTING  HAProxy backends
          balancer  read-write  read-only  synchronous
          node1     node1       node2      node2
          node2     node1       node2      node2

        POOLS  PgBouncer
          balancer  database        user       clients        servers     longest wait
          node1     orderdb         orderuser  8 (1 waiting)  6 (2 idle)         0.2 s
          node2     no connections

        VALKEY  ok, 16384 of 16384 slots, 1 primary, 1 replica, 12 keys
          node        role                   slots    lag  keys  memory          note
          node1:7001  primary                0-16383         12  3 MiB of 1 GiB
          node2:7002  replica of node1:7001           0 B    12  3 MiB of 1 GiB
    """)


def build_degraded_results():
    """Answers with much that is wrong."""
    reported = copy.deepcopy(build_results())
    reported["host"][0]["result"]["units"][0]["state"] = "failed"
    reported["host"][0]["result"]["certificates"][1]["days_left"] = -2
    reported["host"][1] = {"errors": ["Failed to connect:\n timed out"], "result": {}}
    reported["haproxy"][0] = {"error": "/run/haproxy/admin.sock: No such file or directory"}
    reported["haproxy"][1] = {}
    reported["pgbouncer"][0]["databases"] = [{"name": "orderdb", "paused": True}]
    reported["pgbouncer"][1] = {"error": "refused", "version": "", "pools": [], "databases": []}
    reported["patroni"][0]["result"]["leader"] = ""
    reported["patroni"][0]["result"]["paused"] = True
    reported["patroni"][0]["errors"] = ["https://198.18.7.11:8008: no answer"]
    reported["patroni"][0]["result"]["members"][0].update(role="replica", state="start failed", pending_restart=True)
    reported["etcd"][0] = {"errors": [], "result": {"findings": [
        {"rule": "etcd_quorum", "severity": "critical", "where": "etcd", "found": "timed out", "allowed": "an answer", "remedy": "Look."}
    ]}}  # fmt: skip
    reported["valkey"][0]["result"].update(agree=False, state="fail", slots_ok=0)
    reported["valkey"][0]["result"]["nodes"][1].update(
        error="refused", link_up=False, lag_bytes=None, used_memory=None, keys=None
    )
    return reported


def test_degraded_cluster_output():
    assert render_screen(terminal.render_status(build(build_degraded_results()))) == assert_golden("""
        lab: 2 hosts, timing profile fast, virtual IP 198.18.7.100 on node1  (2026-11-23 00:20:00 UTC)

        HOSTS
          host   address      services        certificates
          node1  198.18.7.11  patroni FAILED  etcd.pem EXPIRED 2 days ago
          node2  198.18.7.12  UNREACHABLE
          ! node2: Failed to connect: timed out

        POSTGRESQL  leader NONE, quorum commit with node2, ttl 20 s, loop_wait 5 s, retry_timeout 5 s  PAUSED
          member  role            state         timeline      lag  note
          node1   replica         start failed         3        -  restart pending
          node2   quorum standby  streaming            3  1.5 KiB
          ! https://198.18.7.11:8008: no answer

        ETCD  NO RESPONSE
          ! etcd: timed out

        ROUTING  HAProxy backends
          balancer  read-write   read-only  synchronous
          node1     NO RESPONSE
          ! node1: /run/haproxy/admin.sock: No such file or directory

        POOLS  PgBouncer
          balancer  database        user       clients        servers     longest wait
          node1     orderdb PAUSED  orderuser  8 (1 waiting)  6 (2 idle)         0.2 s
          node2     NO RESPONSE
          ! node2: refused

        VALKEY  fail, 0 of 16384 slots, 1 primary, 1 replica, 12 keys, NODES DISAGREE
          node        role                   slots    lag  keys  memory          note
          node1:7001  primary                0-16383         12  3 MiB of 1 GiB
          node2:7002  replica of node1:7001           -       -  -               NO RESPONSE, LINK DOWN
          ! node2:7002: refused
    """)


def test_running_operations_are_shown():
    reported = build_results()
    reported["host"][0]["result"]["work"] = [{"text": "Moving slots: 1,204 of 5,461 slots (22 %), 1 min left"}]
    reported["patroni"][0]["result"]["members"][1].update(state="creating replica", lag=None)
    reported["patroni"][0]["result"]["copies"] = [{"member": "node2", "bytes": 3 * 2**30, "total": 12 * 2**30}]
    text = render_screen(terminal.render_status(build(reported)))
    assert "\nIN PROGRESS\n  node1: Moving slots: 1,204 of 5,461 slots (22 %), 1 min left\n\nHOSTS\n" in text
    assert re.search(r"node2 .* creating replica .* copied 3 GiB of 12 GiB\n", text)


def test_everything_is_down():
    reported = {kind: [{}, {}] for kind in build_results()}
    reported["host"] = [{"errors": ["no route"], "result": {}}] * 2
    text = render_screen(terminal.render_status(build(reported)))
    assert text.count("UNREACHABLE\n") == 2
    assert "  ! node2: no route\n" in text
    assert "virtual IP 198.18.7.100 on NO HOST" in text
    for engine in ("POSTGRESQL", "ETCD", "VALKEY"):
        assert f"{engine}  NO RESPONSE\n  ! no host in the group is reachable" in text


def test_engines_absent_from_the_inventory_are_not_shown():
    reported = {kind: [{}, {}] for kind in build_results()}
    reported["host"] = build_results()["host"]
    text = render_screen(terminal.render_status(build(reported, engines=[], vip="")))
    assert "NO RESPONSE" not in text
    assert "POOLS" not in text
    assert "virtual IP 198.18.7.100" not in text


def test_status_is_json_serializable():
    assert json.loads(json.dumps(build(build_degraded_results())))["cluster"] == "lab"


def list_failed_rules(reported, checks=None, **changes):
    """Findings as (rule, severity, where)."""
    quiet = {"errors": [], "result": {"findings": []}}
    found = cluster_checks.check_cluster(
        build(reported, **changes), {"postgresql": quiet, "valkey": quiet} if checks is None else checks
    )
    return [(finding.rule, finding.severity, finding.where) for finding in found]


def test_a_healthy_cluster_has_no_findings():
    assert list_failed_rules(build_results()) == []


def test_degraded_cluster_has_findings():
    assert set(list_failed_rules(build_degraded_results())) == {
        ("service_active", "critical", "node1"),
        ("certificate_expiry", "critical", "node1, etcd.pem"),
        ("host_reachable", "critical", "node2"),
        ("haproxy_reachable", "critical", "node1"),
        ("pgbouncer_reachable", "critical", "node2"),
        ("pool_paused", "warning", "node1, database orderdb"),
        ("etcd_quorum", "critical", "etcd"),
    }


def test_misrouted_writes_are_reported():
    reported = build_results()
    reported["haproxy"][1] = build_stats(["node2"], [], ["node2"])
    assert list_failed_rules(reported) == [
        ("routes_to_leader", "critical", "node2, read-write"),
        ("routes_to_replicas", "warning", "node2, read-only"),
    ]


def test_member_with_another_registered_address_is_reported():
    reported = build_results()
    reported["etcd"][0]["result"]["cluster"]["members"][0]["peer_urls"] = ["https://198.18.6.11:2380"]
    reported["etcd"][0]["result"]["cluster"]["members"][1]["peer_urls"] = ["https://198.18.7.12:2380"]
    reported["patroni"][0]["result"]["members"][0]["host"] = "198.18.7.12"
    reported["valkey"][0]["result"]["nodes"][0]["address"] = "198.18.6.11"
    assert list_failed_rules(reported) == [
        ("member_address", "critical", "node1, etcd"),
        ("member_address", "critical", "node1, Patroni"),
        ("member_address", "critical", "Valkey node 198.18.6.11:7001"),
    ]


@pytest.mark.parametrize("holders", [[], ["node1", "node2"]])
def test_virtual_ip_must_have_one_holder(holders):
    reported = build_results()
    for name, answer in zip(ADDRESSES, reported["host"], strict=True):
        answer["result"]["addresses"] = [VIP] if name in holders else []
    assert list_failed_rules(reported) == [("vip_assigned", "critical", VIP)]


def test_a_check_that_could_not_run_is_a_finding():
    checks = {"postgresql": {"errors": ["psycopg2 is missing"], "result": {}}, "valkey": {}}
    assert list_failed_rules(build_results(), checks) == [
        ("check_completed", "critical", "postgresql"),
        ("check_completed", "critical", "valkey"),
    ]


def test_engines_absent_from_the_inventory_are_not_checked():
    reported = {**build_results(), **{engine: [{}, {}] for engine in cluster_status.ENGINES}}
    assert list_failed_rules(reported, {"postgresql": None, "valkey": None}, engines=[]) == []


@given(st.integers(-10, 60))
def test_certificates_are_checked_by_days_until_expiry(days):
    reported = build_results()
    reported["host"][0]["result"]["certificates"] = [{"file": "x.pem", "days_left": days}]
    expected = "critical" if days <= 7 else "warning" if days <= 30 else None
    assert list_failed_rules(reported) == ([("certificate_expiry", expected, "node1, x.pem")] if expected else [])


@pytest.mark.parametrize(
    ("first", "second", "known", "found"),
    [
        (["aa"], ["aa"], ["aa"], []),
        # Hosts trust both CAs during a CA rotation.
        (["aa", "bb"], ["aa"], ["aa", "bb"], []),
        (["aa"], ["bb"], ["bb"], [("ca_shared", "critical", "certificates")]),
        (["aa"], ["aa"], ["bb"], [("ca_known", "critical", "node1"), ("ca_known", "critical", "node2")]),
        (["aa"], ["aa"], [], [("ca_known", "critical", "node1"), ("ca_known", "critical", "node2")]),
        ([], [], [], []),
    ],
)
def test_hosts_and_controller_share_a_ca(first, second, known, found):
    reported = build_results()
    for answer, held in zip(reported["host"], (first, second), strict=True):
        answer["result"]["authorities"] = held
    assert build_failed_route(build(reported, ca_digests=known)) == found


@pytest.mark.parametrize(
    ("members", "clients", "found"),
    [
        (["aa"], ["aa", "bb"], []),
        (["aa"], ["aa"], [("ca_separation", "warning", "node1, node2")]),
        # Between the first and the last step of the rotation that brings the second one.
        (["aa", "cc"], ["aa", "cc"], [("ca_separation", "warning", "node1, node2")]),
    ],
)
def test_single_ca_for_members_and_clients_is_reported(members, clients, found):
    reported = build_results()
    for answer in reported["host"]:
        answer["result"] |= {"authorities": members, "client_authorities": clients}
    assert build_failed_route(build(reported, ca_digests=members)) == found


def test_services_that_an_upgrade_would_restart_are_reported():
    reported = build_results()
    reported["host"][1]["result"]["restarted_by"] = ["packages, patroni.service", "needrestart"]
    assert list_failed_rules(reported) == [("restarts_prevented", "warning", "node2")]


def build_route(*answers, errors=(), settings=None):
    """What one PostgreSQL host heard behind the balancers."""
    lines = [dict(zip(("balancer", "port", "member", "replica", "error"), answer, strict=True)) for answer in answers]
    return [{"errors": list(errors), "result": {"answers": lines, "settings": settings or {}} if lines else {}}]


def build_failed_route(model_):
    """Names of the rules that do not hold, with where."""
    return [(finding.rule, finding.severity, finding.where) for finding in cluster_checks.check_cluster(model_, {})]


def test_server_behind_a_balancer_is_shown_and_checked():
    good = build_route(
        ("node1", "read_write", "node1", False, ""),
        ("node1", "pools", "node1", False, ""),
        ("node1", "read_only", "node2", True, ""),
        settings={"max_connections": "200", "work_mem": "4MB"},
    )
    seen = build({**build_results(), "routes": good})
    assert build_failed_route(seen) == []
    text = render_screen(terminal.render_status(seen))
    assert "  max_connections 200, work_mem 4MB\n" in text
    assert "node1     node1       node2      node2        node1 via HAProxy, node1 via PgBouncer\n" in text


@pytest.mark.parametrize(
    ("answer", "severity", "found"),
    [
        (("node1", "read_write", "node2", True, ""), "critical", "connections reach node2, a replica"),
        (("node1", "read_write", "node2", False, ""), "critical", "connections reach node2"),
        (("node1", "read_write", "", None, "timeout expired"), "critical", "timeout expired"),
        (("node1", "read_only", "", None, "timeout expired"), "warning", "timeout expired"),
    ],
)
def test_route_probe_detects_a_wrong_backend(answer, severity, found):
    (finding,) = cluster_checks.check_cluster(build({**build_results(), "routes": build_route(answer)}), {})
    assert (finding.rule, finding.severity, finding.found) == ("route_query", severity, found)


def test_failed_route_probes_are_reported():
    assert build_failed_route(build({**build_results(), "routes": build_route(errors=["psycopg2 is missing"])})) == [
        ("route_query", "critical", "balancers")
    ]


def test_timing_drift_is_reported():
    assert build_failed_route(build(declared={"ttl": 20, "loop_wait": 5, "retry_timeout": 5})) == []
    assert build_failed_route(build(declared={"ttl": 30, "loop_wait": 5})) == [
        ("timing_drift", "warning", "Patroni, ttl")
    ]


def test_outdated_served_certificate_is_reported():
    shown = [{"result": {"problems": {"Patroni (198.18.7.11:8008)": "it shows another certificate"}}}, {}]
    assert build_failed_route(build({**build_results(), "served": shown})) == [
        ("certificate_in_use", "critical", "node1, Patroni (198.18.7.11:8008)")
    ]


def test_recent_leader_changes_are_shown():
    reported = copy.deepcopy(build_results())
    reported["patroni"][0]["result"]["history"] = [
        {"timeline": number, "lsn": 1, "timestamp": f"2026-11-23T00:0{number}:00.5+00:00", "new_leader": "node1"}
        for number in range(1, 6)
    ]
    lines = render_screen(terminal.render_status(build(reported)))
    assert "  timeline 5 ended 2026-11-23 00:05:00, new leader node1\n" in lines
    assert "timeline 2 " not in lines


def test_every_certificate_in_a_file_is_checked():
    one = "-----BEGIN CERTIFICATE-----\nAA==\n-----END CERTIFICATE-----\n"
    key = "-----BEGIN PRIVATE KEY-----\nBB==\n-----END PRIVATE KEY-----\n"
    assert host_parsers.split_certificates(key + one + one) == [one, one]


def test_findings_are_listed_with_their_remedies():
    findings = [
        Finding("slot_active", "warning", "node1, slot x", "unused", "active", "Drop it."),
        Finding("archiving_off", "info", "node1", "off", "on", "Configure backups."),
    ]
    assert render_screen(cluster_checks.format_findings("lab", findings)) == assert_golden("""
        lab: 1 warning, 1 info

        WARNING  node1, slot x  [slot_active]
            Found:    unused
            Expected: active
            Remedy:   Drop it.

        INFO  node1  [archiving_off]
            Found:    off
            Expected: on
            Remedy:   Configure backups.
    """)
    assert render_screen(cluster_checks.format_findings("lab", [])) == "lab: all checks passed\n"


@pytest.mark.parametrize(
    ("count", "text"),
    [
        (0, "0 B"),
        (1023, "1023 B"),
        (1024, "1 KiB"),
        (1536, "1.5 KiB"),
        (20 * 2**20, "20 MiB"),
        (2**50, "1024 TiB"),
        (None, "-"),
    ],
)
def test_sizes_are_human_readable(count, text):
    assert format_size(count) == text


@given(st.lists(st.tuples(st.text("ab 1", max_size=5), st.integers() | st.none()), max_size=4))
def test_tables_have_one_line_per_row(rows):
    assert len(terminal.format_table(("name", "value"), rows)) == len(rows) + 1


def test_units_are_parsed():
    text = (
        "Id=etcd.service\nLoadState=loaded\nActiveState=active\nSubState=running\nActiveEnterTimestamp=Mon 2026-11-23 00:00:00 UTC\n\n"
        "Id=nothing.service\nLoadState=not-found\nActiveState=inactive\nSubState=dead\nActiveEnterTimestamp=\n\n"
        "Id=once.service\nLoadState=loaded\nActiveState=active\nSubState=exited\n\n"
        "Id=ill.service\nLoadState=loaded\nActiveState=failed\nSubState=failed\n\n"
        "Id=look.path\nLoadState=loaded\nActiveState=active\nSubState=waiting\n"
    )
    assert [(unit["name"], unit["state"]) for unit in host_parsers.parse_systemd_units(text)] == [
        ("etcd.service", "active"),
        ("nothing.service", "not installed"),
        ("once.service", "active (exited)"),
        ("ill.service", "failed"),
        ("look.path", "active"),
    ]


def test_addresses_are_parsed_without_loopback():
    text = json.dumps([
        {"ifname": "lo", "addr_info": [{"local": "127.0.0.1", "scope": "host"}]},
        {"ifname": "eth0", "addr_info": [{"local": VIP, "scope": "global"}, {"local": "fe80::1", "scope": "link"}]},
        {"ifname": "eth1"},
    ])  # fmt: skip
    assert host_parsers.parse_ip_addresses(text) == [VIP]


@pytest.mark.parametrize(("now", "days"), [(1795390200 - 86400, 1), (1795390200 - 86399, 0), (1795390200 + 1, -1)])
def test_days_left(now, days):
    assert host_parsers.count_days_until_expiry("Nov 22 23:30:00 2026 GMT\n", now) == days
