# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules for monitoring hosts: alert receivers, target reachability and disk space. No I/O.

Source: Prometheus documentation, "Alerting", "Configuration", <receiver>, for Alertmanager 0.25 (in the oldest supported release).
"""

from __future__ import annotations

from collections.abc import Iterator

from ..model.cluster import Cluster, ClusterHost
from ..model.facts import HostFacts
from ..model.services import DATA_PATHS
from .rule import Problem, host_rule, probed_host_rule, rule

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


@host_rule("monitoring_receiver", groups=["monitoring"])
def check_alert_receivers(host: ClusterHost) -> Iterator[Problem]:
    """Reject receiver types that Alertmanager does not support, and email recipients without an SMTP server."""
    if unknown := sorted(set(host.settings.monitoring_receiver) - RECEIVERS):
        allowed = ", ".join(sorted(RECEIVERS))
        yield Problem("monitoring_receiver", ", ".join(unknown), allowed, "Correct the name.")
    lacking = {"host", "from"} - set(host.settings.monitoring_smtp)
    if host.settings.monitoring_email_to and lacking:
        found = f"recipients are set, but monitoring_smtp is missing {' and '.join(sorted(lacking))}"
        yield Problem("monitoring_email_to", found, "an SMTP host and a sender address", "Set monitoring_smtp.")


@probed_host_rule("monitoring_retention", groups=["monitoring"])
def check_metrics_retention(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject a retention size larger than the file system."""
    wanted = host.settings.monitoring_retention_gibibytes
    for item in facts.filesystems:
        if item.path == DATA_PATHS["monitoring"] and wanted * 1024 > item.size_mib:
            yield Problem(
                subject="monitoring_retention_gibibytes",
                found=f"{wanted:g} GiB on a {item.size_mib / 1024:.1f} GiB file system ({item.mount})",
                allowed="less than the file system size",
                remedy="Lower the retention size, or mount a larger file system.",
            )


@probed_host_rule("monitoring_target")
def check_scrape_targets(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Warn about unreachable scrape targets. This is not an error, because the run itself may open the managed firewall."""
    ports: dict[tuple[str, str, str], list[str]] = {}
    for target in facts.unreached:
        ports.setdefault((target.host, target.address, target.reason), []).append(str(target.port))
    for (name, address, reason), closed in ports.items():
        yield Problem(
            subject="",
            found=f"cannot reach {name} ({address}) on port {', '.join(closed)}: {reason}",
            allowed="connectivity from the monitoring host to all scrape targets",
            remedy="Check routing and external firewalls between the hosts. site.yml updates the managed firewall automatically.",
            warning=True,
        )


@rule("monitoring_export_dir")
def check_export_directory(cluster: Cluster) -> Iterator[Problem]:
    """Reject an unwritable export directory for an external Prometheus, which would cause the run to fail at the very end."""
    for path in sorted({host.controller.unwritable for host in cluster.list_hosts() if host.controller.unwritable}):
        yield Problem(
            subject="monitoring_export_dir",
            found=f"the current user cannot create files in {path} on the controller",
            allowed="a directory that the current user can create and write to",
            remedy="Fix the permissions, or choose a different directory.",
        )
