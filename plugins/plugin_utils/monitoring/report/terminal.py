# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Render cluster status for the terminal. No I/O."""

from __future__ import annotations

import datetime
import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from ....module_utils.formatting import format_count, format_size
from ....module_utils.health import FAILOVER_HOSTS
from ....module_utils.monitoring.status import run_history
from ....module_utils.monitoring.status.cluster_status import collapse_whitespace
from . import performance

StatusData = Mapping[str, Any]
# 12, 0.2 s, 1.5 KiB
NUMBER = re.compile(r"\d+(\.\d+)?( [A-Za-z]+)?$")
# Number of recent promotions to show.
PROMOTIONS = 3
NUMBER_OR_NONE = re.compile(rf"{NUMBER.pattern}|-?$")


def render_status(model: StatusData) -> list[str]:
    """Return the output lines for a build_cluster_status result."""
    has_replicas = model["group_sizes"].get("postgresql") != 1
    sections = [
        _format_header(model),
        _format_running_operations(model["hosts"]),
        _format_hosts(model["hosts"]),
        _format_patroni_section(model["patroni"], model["hosts"], has_replicas=has_replicas),
        _format_postgresql_settings(model["asked"]),
        _format_etcd_section(model["etcd"]),
        _format_haproxy_section(model["routing"], model["asked"], has_replicas=has_replicas),
        _format_pgbouncer_section(model["pools"]),
        _format_valkey_section(model["valkey"]),
        _format_backups(model.get("backup") or []),
        _format_recent_runs(model.get("runs") or []),
        *map(_format_performance_table, performance.build_tables(model)),
    ]
    lines: list[str] = []
    for section in sections:
        if section:
            lines += ["", *section]
    return [*lines, ""]


def format_table(header: Sequence[str], rows: Iterable[Sequence[object]]) -> list[str]:
    """Format a table indented by two spaces, with numeric columns right-aligned and `-` for unknown values."""
    cells = [list(header), *(["-" if value is None else str(value) for value in row] for row in rows)]
    columns = list(zip(*cells, strict=True))
    widths = [max(map(len, column)) for column in columns]
    right = [any(map(NUMBER.match, column)) and all(map(NUMBER_OR_NONE.match, column[1:])) for column in columns]
    return ["  " + "  ".join(map(_pad_cell, row, widths, right)).rstrip() for row in cells]


def _pad_cell(text: str, width: int, right: bool) -> str:
    return text.rjust(width) if right else text.ljust(width)


def _format_performance_table(one: performance.Table) -> list[str]:
    rows = format_table(one.header, one.rows) if one.rows else ["  none"]
    return [one.title.upper(), *rows, *(f"  {note}" for note in one.notes)]


def _format_header(model: StatusData) -> list[str]:
    vip = model["vip"]
    address = ""
    if vip["address"]:
        address = f", virtual IP {vip['address']} on {' and '.join(vip['holders']) or 'NO HOST'}"
    hosts = format_count(len(model["hosts"]), "host")
    return [
        f"{model['cluster']}: {hosts}, timing profile {model['timing']}{address}  ({model['time']})",
        *_format_redundancy_note(model),
    ]


def _format_redundancy_note(model: StatusData) -> list[str]:
    """Name the databases that have too few hosts to fail over, which is a choice and not a fault."""
    sizes = Counter[str](model["group_sizes"])
    hosts = {"PostgreSQL": sizes["postgresql"], "Valkey": sizes["valkey"]}
    if single := [name for name, count in hosts.items() if count == 1]:
        return [f"No redundancy: {' and '.join(single)} on one host. To add hosts, see docs/small_clusters.md."]
    voters = {**hosts, "PostgreSQL": sizes["etcd"]}
    if manual := [name for name, count in voters.items() if hosts[name] and count < FAILOVER_HOSTS]:
        return [f"Automatic failover of {' and '.join(manual)} needs three hosts. See docs/small_clusters.md."]
    return []


def _format_running_operations(hosts: Sequence[StatusData]) -> list[str]:
    """List running operations, including those whose playbook has exited."""
    lines = [f"  {host['name']}: {work['text']}" for host in hosts for work in host["work"]]
    return ["IN PROGRESS", *lines] if lines else []


def _format_recent_runs(runs: Sequence[StatusData]) -> list[str]:
    rows = ([run[name] or None for name in run_history.FIELDS] for run in runs)
    return ["RECENT CHANGES", *format_table(run_history.FIELDS, rows)] if runs else []


def _format_hosts(hosts: Sequence[StatusData]) -> list[str]:
    lines = format_table(("host", "address", "services", "certificates"), map(_format_host_row, hosts))
    lines += [f"  {host['name']}: {path} IS NOT MOUNTED" for host in hosts for path in host.get("missing_mounts", ())]
    lines += [f"  {host['name']} needs a reboot: {'; '.join(host['reboot'])}" for host in hosts if host.get("reboot")]
    if watchdogs := [f"{host['name']} {host['watchdog']}" for host in hosts if host.get("watchdog")]:
        lines.append(f"  watchdog: {', '.join(watchdogs)}")
    return ["HOSTS", *lines, *_format_row_errors(hosts, "name")]


def _format_host_row(host: StatusData) -> tuple[str, ...]:
    if host["error"]:
        return host["name"], host["address"], "UNREACHABLE", ""
    bad = [
        f"{unit['name'].removesuffix('.service')} {unit['state'].upper()}"
        for unit in host["units"]
        if unit["state"] != "active"
    ]
    services = ", ".join(bad) or f"{len(host['units'])} running"
    soonest = min(host["certificates"], key=lambda certificate: certificate["days_left"], default=None)
    if soonest is None:
        return host["name"], host["address"], services, "none"
    days = soonest["days_left"]
    certificates = f"{days} days" if days >= 0 else f"{soonest['file']} EXPIRED {-days} days ago"
    return host["name"], host["address"], services, certificates


def _format_patroni_section(
    patroni: StatusData | None, hosts: Sequence[StatusData], *, has_replicas: bool
) -> list[str]:
    if patroni is None:
        return []
    if not patroni["members"]:
        return ["POSTGRESQL  NO RESPONSE", *_format_errors(patroni)]
    mode = {"off": "asynchronous", "on": "synchronous", "quorum": "quorum commit"}[patroni["synchronous_mode"]]
    standbys = (
        f" with {', '.join(patroni['synchronous']) or 'NO STANDBY'}" if patroni["synchronous_mode"] != "off" else ""
    )
    timing = ", ".join(f"{name} {value} s" for name, value in patroni["timing"].items() if value is not None)
    paused = "  PAUSED" if patroni["paused"] else ""
    replication = f"{mode}{standbys}, " if has_replicas else ""
    title = f"POSTGRESQL  leader {patroni['leader'] or 'NONE'}, {replication}{timing}{paused}"
    rows = [
        (
            member["name"],
            member["role"].replace("_", " "),
            member["state"],
            member["timeline"],
            "" if member["role"] in ("leader", "standby_leader") else format_size(member["lag"]),
            _format_member_status_note(member, patroni["copies"].get(member["name"])),
        )
        for member in patroni["members"]
    ]
    history = [f"  {_format_promotion(line)}" for line in patroni["history"][-PROMOTIONS:]]
    return [
        title,
        *format_table(("member", "role", "state", "timeline", "lag", "note"), rows),
        *(
            f"  {_format_failover_mode(host)}"
            for host in hosts
            if has_replicas and host["name"] == patroni["leader"] and not host["error"]
        ),
        *history,
        *_format_errors(patroni),
    ]


def _format_failover_mode(leader: StatusData) -> str:
    """Say whether the loss of the leader's host would be handled by the primary lease, or why not."""
    if lease := leader.get("lease"):
        blocker = lease["blocker"]
    elif any(unit["name"] == "patroni-fencing.service" and unit["state"] != "active" for unit in leader["units"]):
        blocker = f"patroni-fencing is not running on {leader['name']}"
    else:
        blocker = "patroni_primary_lease is 0"
    return (
        f"fast failover: OFF ({blocker})" if blocker else f"fast failover: on, lease {leader['lease']['seconds']:g} s"
    )


def _format_member_status_note(member: StatusData, copied: StatusData | None) -> str:
    """Describe a pending restart or the progress of a new replica's base backup."""
    if copied:
        return f"copied {format_size(copied['bytes'])}" + (
            f" of {format_size(copied['total'])}" if copied["total"] else ""
        )
    return "restart pending" if member["pending_restart"] else ""


def _format_promotion(line: StatusData) -> str:
    when = line["timestamp"].partition(".")[0].replace("T", " ")
    leader = f", new leader {line['new_leader']}" if line["new_leader"] else ""
    return f"timeline {line['timeline']} ended {when or '(time not recorded)'}{leader}"


def _format_postgresql_settings(probes: StatusData | None) -> list[str]:
    """List the primary's computed and client-visible settings, four per line."""
    if probes is None or not probes["settings"]:
        return []
    cells = [f"{name} {value}" for name, value in probes["settings"].items()]
    return [f"  {', '.join(cells[start : start + 4])}" for start in range(0, len(cells), 4)]


def _format_etcd_section(etcd: StatusData | None) -> list[str]:
    if etcd is None:
        return []
    if not etcd["members"]:
        return ["ETCD  NO RESPONSE", *_format_errors(etcd), *_format_findings(etcd["findings"])]
    healthy = sum(not member["error"] for member in etcd["members"])
    title = f"ETCD  leader {etcd['leader'] or 'NONE'}, {healthy} of {len(etcd['members'])} healthy"
    rows = [
        (
            member["name"],
            _format_etcd_role(member, etcd["leader"]),
            "NO RESPONSE" if member["error"] else "healthy",
            member["version"],
            format_size(member["db_size"]),
        )
        for member in etcd["members"]
    ]
    return [
        title,
        *format_table(("member", "role", "health", "version", "database"), rows),
        *_format_row_errors(etcd["members"], "name"),
    ]


def _format_etcd_role(member: StatusData, leader: str) -> str:
    if member["error"]:
        return ""
    return "leader" if member["name"] == leader else "learner" if member["learner"] else "follower"


def _format_row_errors(rows: Iterable[StatusData], key: str) -> list[str]:
    return [f"  ! {row[key]}: {row['error']}" for row in rows if row["error"]]


def _format_errors(section: StatusData) -> list[str]:
    return [f"  ! {error}" for error in section["errors"]]


def _format_findings(findings: Iterable[StatusData]) -> list[str]:
    return [f"  ! {finding['where']}: {finding['found']}" for finding in findings]


def _format_haproxy_section(
    routing: Sequence[StatusData], probes: StatusData | None, *, has_replicas: bool
) -> list[str]:
    if not routing:
        return []
    empty = "NONE" if has_replicas else "-"
    header = ["balancer", "read-write", "read-only", "synchronous"]
    rows = [
        [
            line["balancer"],
            *(
                ["NO RESPONSE", "", ""]
                if line["error"]
                else [
                    ", ".join(names) or ("NONE" if port == "read_write" else empty)
                    for port, names in line["routes"].items()
                ]
            ),
        ]
        for line in routing
    ]
    if probes is not None:
        header.append("probe result")
        rows = [[*row, _format_route_probe(probes, row[0])] for row in rows]
    errors = _format_errors(probes) if probes is not None else []
    return ["ROUTING  HAProxy backends", *format_table(header, rows), *_format_row_errors(routing, "balancer"), *errors]


def _format_route_probe(probes: StatusData, balancer: str) -> str:
    """Name the members reached through the read-write port and through PgBouncer."""
    cells = []
    for line in probes["answers"]:
        if line["balancer"] == balancer and line["port"] in ("read_write", "pools"):
            found = "NO RESPONSE" if line["error"] else line["member"] + (" (REPLICA)" if line["replica"] else "")
            cells.append(f"{found}{' via PgBouncer' if line['port'] == 'pools' else ' via HAProxy'}")
    return ", ".join(cells)


def _format_pgbouncer_section(pools: Sequence[StatusData]) -> list[str]:
    if not pools:
        return []
    rows: list[tuple[object, ...]] = []
    for line in pools:
        state = "NO RESPONSE" if line["error"] else "no connections" if not line["pools"] else ""
        if state:
            rows.append((line["balancer"], state, "", "", "", ""))
        rows += [
            (
                line["balancer"],
                pool["database"] + (" PAUSED" if pool["database"] in line["paused"] else ""),
                pool["user"],
                f"{pool['clients_active']} ({pool['clients_waiting']} waiting)",
                f"{pool['servers_active'] + pool['servers_idle']} ({pool['servers_idle']} idle)",
                f"{pool['longest_wait']:.1f} s",
            )
            for pool in line["pools"]
        ]
    lines = format_table(("balancer", "database", "user", "clients", "servers", "longest wait"), rows)
    return ["POOLS  PgBouncer", *lines, *_format_row_errors(pools, "balancer")]


def _format_backups(answers: Sequence[StatusData]) -> list[str]:
    lines: list[str] = []
    for answer in answers:
        lines += [f"BACKUPS  {answer['host']}" + ("  NO RESPONSE" if answer["errors"] else "")]
        lines += _format_errors(answer)
        if answer["summary"]:
            header = ("engine", "good", "last good", "size", "repository", "last verified", "restore time")
            lines += format_table(header, map(_format_backup_row, answer["summary"]))
        windows = [summary["window"] for summary in answer["summary"] if summary.get("window")]
        lines += [
            f"  PostgreSQL can be restored to any time from {start} to {end} (end of the WAL archive)"
            for start, end in windows
        ]
        if answer["jobs"]:
            lines += format_table(
                ("job", "last run", "result", "next run"), (format_backup_job(item) for item in answer["jobs"])
            )
        lines += [
            f"  ! {name}: {collapse_whitespace(text)}" for name, text in sorted(answer["repositories"].items()) if text
        ]
    return lines


def _format_backup_row(summary: StatusData) -> tuple[object, ...]:
    good, verified = summary["good"], summary["proved"]
    if good is None:
        return summary["engine"], summary["count"], "NONE", "", "", "", ""
    last_verified = f"{_truncate_to_minute(verified['proved'])} ({verified['label']})" if verified else "NEVER"
    return (
        summary["engine"],
        summary["count"],
        f"{_truncate_to_minute(good['end'])} {good['kind']}",
        format_size(good["bytes"]),
        good["repository"],
        last_verified,
        f"{verified['rto_seconds']:.1f} s" if verified and verified.get("rto_seconds") is not None else "",
    )


def format_backup_job(declared: StatusData) -> tuple[str, str, str, str]:
    """Format a backup job's name, last run, result and next run."""
    last = declared["last"] or {}
    following = datetime.datetime.fromtimestamp(declared["next"], datetime.UTC).isoformat() if declared["next"] else ""
    state = last.get("state", "")
    result = (
        state
        if last.get("ok") or state in ("", "running")
        else f"{state.upper()}: {collapse_whitespace(last['message'])[:60]}"
    )
    return (
        declared["name"],
        _truncate_to_minute(last.get("end") or last.get("start") or "") or "never",
        result,
        (_truncate_to_minute(following) or "unknown") if declared["scheduled"] else "NOT SCHEDULED",
    )


def _truncate_to_minute(text: str) -> str:
    """Truncate a UTC catalog timestamp to the minute."""
    return text[:16].replace("T", " ")


def _format_valkey_section(valkey: StatusData | None) -> list[str]:
    if valkey is None:
        return []
    if not valkey["nodes"]:
        return ["VALKEY  NO RESPONSE", *_format_errors(valkey)]
    agree = "" if valkey["agree"] else ", NODES DISAGREE"
    title = (
        f"VALKEY  {valkey['state']}, {valkey['slots_ok']} of 16384 slots, "
        f"{format_count(valkey['primaries'], 'primary', 'primaries')}, "
        f"{format_count(valkey['replicas'], 'replica')}, {format_count(valkey['keys'], 'key')}{agree}"
    )
    names = {node["id"]: f"{node['host']}:{node['port']}" for node in valkey["nodes"]}
    rows = [_format_valkey_node_row(node, names) for node in valkey["nodes"]]
    errors = _format_row_errors([{**node, "name": names[node["id"]]} for node in valkey["nodes"]], "name")
    if "sentinels" in valkey:
        state = "ok" if valkey["state"] == "ok" else "NO PRIMARY"
        title = f"VALKEY  {state}, {valkey['sentinels']} of {len(rows)} Sentinels, "
        title += f"{format_count(valkey['replicas'], 'replica')}, {format_count(valkey['keys'], 'key')}{agree}"
        lines = format_table(("node", "role", "lag", "keys", "memory", "note"), [(*row[:2], *row[3:]) for row in rows])
    else:
        lines = format_table(("node", "role", "slots", "lag", "keys", "memory", "note"), rows)
    return [title, *lines, *errors, *_format_errors(valkey)]


def _format_valkey_node_row(node: StatusData, names: Mapping[str, str]) -> tuple[object, ...]:
    replica = node["role"] == "replica"
    limited = node["max_memory"] and node["used_memory"] is not None
    memory = format_size(node["used_memory"]) + (f" of {format_size(node['max_memory'])}" if limited else "")
    notes = [
        "BUSY" if "BUSY " in node["error"] else "NO RESPONSE" if node["error"] else "",
        "LINK DOWN" if replica and node["link_up"] is False else "",
        f"slots {node['open_slots']} migrating" if node["open_slots"] else "",
    ]
    return (
        names[node["id"]],
        f"replica of {names.get(node['primary'], '?')}" if replica else "primary",
        "" if replica else node["slots"] or "none",
        format_size(node["lag_bytes"]) if replica else "",
        node["keys"],
        memory,
        ", ".join(filter(None, notes)),
    )
