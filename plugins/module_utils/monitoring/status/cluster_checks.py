# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Evaluate cluster-wide rules not covered by the engine checks, and format findings. No I/O."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any
from urllib.parse import urlsplit

from ...health import Finding, sort_by_severity
from ...host.files import mounts
from . import unfinished_operations

StatusData = Mapping[str, Any]


def check_cluster(
    model: StatusData, checks: Mapping[str, StatusData | None], certificate_days: tuple[int, int] = (30, 7)
) -> list[Finding]:
    """Return all findings, most severe first.

    `model` comes from build_cluster_status, and also has the `variables` that the rules list.
    `checks` maps each engine to its check result, or None if it is not in the inventory.
    `certificate_days` gives the warning and critical thresholds in days until expiration.
    """
    findings = [
        *_check_hosts(model["hosts"], certificate_days),
        *_check_hosts_share_ca(model),
        *_check_client_ca_isolation(model["hosts"]),
        *_check_virtual_ip(model["vip"]),
        *_check_member_addresses(model),
        *_check_haproxy_routing(model),
        *_check_balancer_probes(model),
        *_check_pgbouncer_pools(model["pools"]),
        *_check_patroni_timeouts(model),
    ]
    if etcd := model["etcd"]:
        findings += _parse_findings(etcd["findings"])
        checks = {**checks, "etcd": etcd if etcd["errors"] else None}
    for engine, answer in checks.items():
        if answer is not None:
            findings += _extract_check_findings(engine, answer)
    for host, answer in model["clients"].items():
        findings += _extract_check_findings(f"clients of {host}", answer)
    findings += unfinished_operations.check_unfinished_operations(model["hosts"])
    findings += _check_backups(model.get("backup") or [])
    return sort_by_severity(findings)


def _check_backups(answers: Iterable[StatusData]) -> Iterator[Finding]:
    for answer in answers:
        for error in answer["errors"]:
            yield Finding(
                "backup_catalog_readable",
                "critical",
                answer["host"],
                error,
                "a readable backup catalog",
                f"Run site.yml, then run `holdfast-backup catalog` on {answer['host']}.",
            )
        yield from _parse_findings(answer["findings"])


def _check_hosts(hosts: Iterable[StatusData], certificate_days: tuple[int, int]) -> Iterator[Finding]:
    for host in hosts:
        name = host["name"]
        if host["error"]:
            yield Finding(
                "host_reachable",
                "critical",
                name,
                host["error"],
                "the host is reachable by Ansible",
                "Start the host or restore its network connection. If the host is permanently lost, run remove_node.yml.",
            )
        for path in host.get("missing_mounts", ()):
            expected = "the cluster's data file system is mounted"
            yield Finding("data_mounted", "critical", name, f"{path} is not mounted", expected, f"{mounts.REMEDY}.")
        for unit in host["units"]:
            if unit["state"] != "active":
                yield Finding(
                    "service_active",
                    "critical",
                    name,
                    f"{unit['name']} is {unit['state']}",
                    "active",
                    f"Check `journalctl -u {unit['name']}` on {name}, then run site.yml to start the service.",
                )
        if host.get("lacks_firewall"):
            yield Finding(
                "firewall_loaded",
                "critical",
                name,
                "the nftables table inet holdfast is missing or empty",
                "the rules in /etc/holdfast/firewall.nft",
                "Run site.yml --tags host, and find out what flushed the ruleset.",
            )
        if host["restarted_by"]:
            yield Finding(
                "restarts_prevented",
                "warning",
                name,
                f"package upgrades can restart services at any time ({'; '.join(host['restarted_by'])})",
                "package upgrades restart services only during update.yml",
                "Run site.yml. If the host has a custom policy-rc.d, configure it to return 101 for these services.",
            )
        for certificate in host["certificates"]:
            yield from _check_certificate_expiry(name, certificate, certificate_days)
        for server, problem in host["served"].items():
            yield Finding(
                "certificate_in_use",
                "critical",
                f"{name}, {server}",
                problem,
                "the service uses the certificates on disk",
                "Run site.yml or repeat the certificate rotation, then check the service's journal.",
            )
        yield from _check_agent_installation(host)


def _check_agent_installation(host: StatusData) -> Iterator[Finding]:
    """Check that the agents are installed, intact and current. A running agent cannot restart if its file is missing."""
    if host.get("programs_error"):
        yield Finding(
            "agent_current",
            "critical",
            host["name"],
            host["programs_error"],
            "the installed agents can be verified",
            "Fix the reported error, then rerun check.yml.",
        )
    for program in host.get("programs", []):
        if program["state"] != "current":
            yield Finding(
                "agent_current",
                "critical" if program["state"] == "missing" else "warning",
                f"{host['name']}, {program['name']}",
                program["found"],
                f"version {program['wanted']}, matching the collection on the controller",
                "Run site.yml to install the collection's agents and commands.",
            )


def _check_hosts_share_ca(model: StatusData) -> Iterator[Finding]:
    """Check that all hosts and the controller trust a common CA."""
    trusting = [host for host in model["hosts"] if host["authorities"]]
    common = set.intersection(*(set(host["authorities"]) for host in trusting)) if trusting else set()
    if trusting and not common:
        groups: dict[tuple[str, ...], list[str]] = {}
        for host in trusting:
            groups.setdefault(tuple(host["authorities"]), []).append(host["name"])
        yield Finding(
            "ca_shared",
            "critical",
            "certificates",
            "; ".join(
                f"{', '.join(names)} trust {' and '.join(one[:12] for one in held)}" for held, names in groups.items()
            ),
            "a CA trusted by all hosts",
            "Run site.yml with the cluster's original secret store. "
            "Until then, existing connections continue to work but new connections fail.",
        )
    for host in trusting if common else []:
        if not set(model["authorities"]) & set(host["authorities"]):
            yield Finding(
                "ca_known",
                "critical",
                host["name"],
                "certificates issued by a CA unknown to this controller",
                "a secret store that matches the cluster",
                "After an upgrade from 0.3, run site.yml where the secrets directory is. Make no changes from this controller until then.",
            )


def _check_client_ca_isolation(hosts: Iterable[StatusData]) -> Iterator[Finding]:
    """Check that the client CA is not trusted for connections between members."""
    open_to_clients = [
        host["name"]
        for host in hosts
        if host["client_authorities"] and not set(host["client_authorities"]) - set(host["authorities"])
    ]
    if open_to_clients:
        yield Finding(
            "ca_separation",
            "warning",
            ", ".join(open_to_clients),
            "members and clients share a CA, so etcd, Patroni and the Valkey cluster bus accept application certificates",
            "separate internal and client CAs",
            "Put a separate client CA in clients-ca.crt in tls_dir, and run site.yml.",
        )


def _check_certificate_expiry(host: str, certificate: StatusData, limits: tuple[int, int]) -> Iterator[Finding]:
    warning, critical = limits
    days = certificate["days_left"]
    if days <= warning:
        yield Finding(
            "certificate_expiry",
            "critical" if days <= critical else "warning",
            f"{host}, {certificate['file']}",
            f"{days} days left",
            f"more than {warning} days (critical at {critical})",
            "Run site.yml to renew the certificate, or rotate_certificates.yml to replace its CA.",
        )


def _check_virtual_ip(vip: StatusData) -> Iterator[Finding]:
    if vip["address"] and len(vip["holders"]) != 1:
        yield Finding(
            "vip_assigned",
            "critical",
            vip["address"],
            f"held by {' and '.join(vip['holders']) or 'no host'}",
            "held by one host",
            "Check keepalived, PgBouncer and HAProxy on the load balancers, and verify that VRRP traffic is allowed between them.",
        )


def _check_member_addresses(model: StatusData) -> Iterator[Finding]:
    """Report members whose registered address differs from the inventory."""
    addresses = {host["name"]: host["address"] for host in model["hosts"] if host["address"]}
    # Inventory addresses are not available when a host runs the checks locally.
    for where, host, known in _list_registered_addresses(model) if addresses else ():
        declared = addresses.get(host, "")
        if known and known != declared and (declared or known not in addresses.values()):
            yield Finding(
                "member_address",
                "critical",
                where,
                f"registered at {known}",
                f"{declared}, its cluster_address" if declared else "an inventory host's cluster_address",
                "Run renumber.yml to move the cluster to the inventory addresses, or correct the inventory.",
            )


def _list_registered_addresses(model: StatusData) -> Iterator[tuple[str, str, str]]:
    """Yield (display name, host, address) for each member. The host is empty if the engine does not record it."""
    for member in model["etcd"]["members"] if model["etcd"] else []:
        for url in member["peer_urls"]:
            yield f"{member['name']}, etcd", member["name"], urlsplit(url).hostname or ""
    for member in model["patroni"]["members"] if model["patroni"] else []:
        yield f"{member['name']}, Patroni", member["name"], member.get("host", "")
    for node in model["valkey"]["nodes"] if model["valkey"] else []:
        yield f"Valkey node {node['address']}:{node['port']}", "", node["address"]


def _check_haproxy_routing(model: StatusData) -> Iterator[Finding]:
    leader = (model["patroni"] or {}).get("leader")
    for line in model["routing"]:
        balancer = line["balancer"]
        if line["error"]:
            yield _build_unreachable_finding("HAProxy", balancer, line["error"])
            continue
        to = line["routes"]["read_write"]
        if leader and to != [leader]:
            yield Finding(
                "routes_to_leader",
                "critical",
                f"{balancer}, read-write",
                f"HAProxy routes to {', '.join(to) or 'no server'}",
                f"{leader}, Patroni's leader",
                f"Verify that the HAProxy health checks on {balancer} can reach the Patroni REST API on {leader}.",
            )
        for frontend in ("read_only", "synchronous"):
            if not line["routes"][frontend] and len(model["patroni"]["members"] if model["patroni"] else []) > 1:
                yield Finding(
                    "routes_to_replicas",
                    "warning",
                    f"{balancer}, {frontend.replace('_', '-')}",
                    "HAProxy has no available servers",
                    "at least one replica",
                    "Check the state and lag of the replicas, then review the HAProxy health checks.",
                )


def _check_balancer_probes(model: StatusData) -> Iterator[Finding]:
    """Check which server clients actually reach through each balancer port, regardless of HAProxy's reported state."""
    probes, leader = model["asked"], (model["patroni"] or {}).get("leader")
    if probes is None:
        return
    for error in probes["errors"]:
        yield Finding(
            "route_query",
            "critical",
            "balancers",
            error,
            "every load balancer can be probed from a PostgreSQL host",
            "Fix the reported error, then rerun check.yml.",
        )
    for line in probes["answers"]:
        where = f"{line['balancer']}, {line['port'].replace('_', '-')}"
        if line["error"]:
            yield Finding(
                "route_query",
                "critical" if line["port"] == "read_write" else "warning",
                where,
                line["error"],
                "a response from a backend server",
                f"Check HAProxy on {line['balancer']} and its backend servers.",
            )
        elif line["port"] == "read_write" and (line["replica"] or (leader and line["member"] != leader)):
            yield Finding(
                "route_query",
                "critical",
                where,
                f"connections reach {line['member']}" + (", a replica" if line["replica"] else ""),
                f"connections reach {leader or 'the leader'}",
                f"Inspect the HAProxy health checks on {line['balancer']}. Clients cannot write through this load balancer.",
            )


def _check_patroni_timeouts(model: StatusData) -> Iterator[Finding]:
    found = (model["patroni"] or {}).get("timing") or {}
    for name, requested in model["declared"].items():
        if found.get(name) is not None and found[name] != requested:
            yield Finding(
                "timing_drift",
                "warning",
                f"Patroni, {name}",
                f"{found[name]} s",
                f"{requested} s, from the {model['timing']} profile",
                "Run site.yml to apply the dynamic configuration.",
            )


def _check_pgbouncer_pools(pools: Iterable[StatusData]) -> Iterator[Finding]:
    for line in pools:
        if line["error"]:
            yield _build_unreachable_finding("PgBouncer", line["balancer"], line["error"])
        for database in line["paused"]:
            yield Finding(
                "pool_paused",
                "warning",
                f"{line['balancer']}, database {database}",
                "paused",
                "not paused",
                "Run RESUME in the admin console of each PgBouncer process, unless a switchover is in progress.",
            )


def _build_unreachable_finding(service: str, host: str, error: str) -> Finding:
    unit = service.lower()
    return Finding(
        f"{unit}_reachable",
        "critical",
        host,
        error,
        "a response",
        f"Check `systemctl status {unit}` for the cause, then start the service.",
    )


def _extract_check_findings(engine: str, answer: StatusData) -> Iterator[Finding]:
    """Yield an engine's findings, or a critical finding if its check could not run."""
    result = answer.get("result") or {}
    yield from _parse_findings(result.get("findings", []))
    if "findings" not in result:
        yield Finding(
            "check_completed",
            "critical",
            engine,
            "; ".join(answer.get("errors", [])) or "no host in the group is reachable",
            "a completed health check",
            "Fix the reported error, then rerun check.yml.",
        )


def _parse_findings(findings: Iterable[StatusData]) -> list[Finding]:
    return [Finding(**finding) for finding in findings]


def format_findings(cluster: str, findings: Sequence[Finding]) -> list[str]:
    """Format the findings as lines of text."""
    lines = ["", f"{cluster}: {summarize_findings(findings)}"]
    for finding in findings:
        lines += [
            "",
            f"{finding.severity.upper()}  {finding.where}  [{finding.rule}]",
            f"    Found:    {finding.found}",
            f"    Expected: {finding.allowed}",
            f"    Remedy:   {finding.remedy}",
        ]
    return [*lines, ""]


def summarize_findings(findings: Sequence[Finding]) -> str:
    """Summarize the number of findings by severity."""
    counts = [
        f"{count} {severity}"
        for severity in ("critical", "warning", "info")
        if (count := sum(finding.severity == severity for finding in findings))
    ]
    return ", ".join(counts) or "all checks passed"
