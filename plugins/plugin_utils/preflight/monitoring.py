# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules about monitoring hosts: who is told of alerts, what they reach, and whether metrics find room. No I/O.

Source: Prometheus' documentation, "Alerting", "Configuration", <receiver>, of Alertmanager 0.25, which the oldest release has.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from .machine import DATA_PATHS
from .model import Host, Inventory, Problem, as_float, rule

RECEIVERS = frozenset(
    f"{name}_configs"
    for name in (
        "discord",
        "email",
        "opsgenie",
        "pagerduty",
        "pushover",
        "slack",
        "sns",
        "telegram",
        "victorops",
        "webex",
        "webhook",
        "wechat",
    )
)


@rule("monitoring_receiver")
def receivers(inventory: Inventory) -> Iterator[Problem]:
    """Refuse ways to tell people that Alertmanager does not know, and e-mail without a server."""
    for host in inventory.members("monitoring"):
        receiver = host.value("monitoring_receiver", {})
        unknown = sorted(set(receiver) - RECEIVERS) if isinstance(receiver, Mapping) else []
        if unknown:
            allowed = ", ".join(sorted(RECEIVERS))
            yield _problem(host, "monitoring_receiver", ", ".join(unknown), allowed, "correct the name")
        lacking = {"host", "from"} - set(host.value("monitoring_smtp") or {})
        if host.value("monitoring_email_to") and lacking:
            found = f"addresses, and a monitoring_smtp without {' and '.join(sorted(lacking))}"
            yield _problem(host, "monitoring_email_to", found, "both or none", "set monitoring_smtp")


@rule("monitoring_retention", reads=("monitoring_retention_gibibytes",))
def retention(inventory: Inventory) -> Iterator[Problem]:
    """Refuse to keep more metrics than the file system could ever hold."""
    for host, probe in inventory.probed():
        if "monitoring" not in host.groups:
            continue
        wanted = as_float(host.value("monitoring_retention_gibibytes"))
        for item in probe.filesystems:
            if item.path == DATA_PATHS["monitoring"] and wanted * 1024 > item.size_mib:
                yield Problem(
                    rule="monitoring_retention",
                    hosts=(host.name,),
                    subject="monitoring_retention_gibibytes",
                    found=f"{wanted:g} GiB, and a file system of {item.size_mib / 1024:.1f} GiB ({item.mount})",
                    allowed="less than the file system has",
                    remedy="lower it, or mount a larger file system there",
                )


@rule("monitoring_target")
def targets(inventory: Inventory) -> Iterator[Problem]:
    """Warn of what a monitoring host does not reach. Not a refusal: the run itself may be what opens the collection's own firewall."""
    for host, probe in inventory.probed():
        ports: dict[tuple[str, str, str], list[str]] = {}
        for target in probe.unreached:
            ports.setdefault((target.host, target.address, target.reason), []).append(str(target.port))
        for (name, address, reason), closed in ports.items():
            yield Problem(
                rule="monitoring_target",
                hosts=(host.name,),
                subject="",
                found=f"no way to {name} ({address}) on port {', '.join(closed)}: {reason}",
                allowed="a monitoring host that reaches all that it scrapes",
                remedy="open routes and firewalls between the two; site.yml opens the collection's own firewall by itself",
                warning=True,
            )


@rule("monitoring_export_dir")
def export_folder(inventory: Inventory) -> Iterator[Problem]:
    """Refuse a folder for a Prometheus elsewhere that the controller can't write: the run would fail in its last tier."""
    for path in sorted({host.unwritable for host in inventory.stack if host.unwritable}):
        yield Problem(
            rule="monitoring_export_dir",
            hosts=(),
            subject="monitoring_export_dir",
            found=f"{path} on the controller, where this user can't create files",
            allowed="a folder that this user can create and write",
            remedy="change the rights there, or name another folder",
        )


def _problem(host: Host, subject: str, found: str, allowed: str, remedy: str) -> Problem:
    return Problem(
        rule="monitoring_receiver",
        hosts=(host.name,),
        subject=subject,
        found=found,
        allowed=allowed,
        remedy=remedy,
    )
