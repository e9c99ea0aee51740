# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Check whether a playbook can run with --limit or while hosts are down. No I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass

from ..model.cluster import GROUPS, UNMANAGED_GROUPS

Groups = Mapping[str, Sequence[str]]
QUORUM = "etcd quorum"


@dataclass(frozen=True)
class HostPolicy:
    """The `hosts` key of a playbook specification. A playbook without this key is read-only and runs on any subset of hosts.

    uses: the target hosts, which must be reachable unless they are in cluster_hosts_down.
    requires: the hosts that must not be down. Both accept groups, `all` or `first GROUP host`; requires also accepts `etcd quorum`.
    `all` means the collection's groups; `every host` also includes hosts outside those groups.
    limit: the target hosts that --limit may exclude: `none`, `running` or `any`.
    """

    uses: Sequence[str] = ()
    requires: Sequence[str] = ()
    limit: str = "none"


def expand_host_selectors(selectors: Collection[str], groups: Groups) -> list[str]:
    """Expand the entries of `uses` or `requires` to host names, in inventory order."""
    found = {name for group in GROUPS if group in selectors or "all" in selectors for name in groups.get(group, ())}
    if "every host" in selectors:
        found.update(set(groups["all"]).difference(*(groups.get(group, ()) for group in UNMANAGED_GROUPS)))
    found.update(name for group in GROUPS if f"first {group} host" in selectors for name in groups.get(group, ())[:1])
    return [name for name in groups["all"] if name in found]


def find_policy_violations(
    playbook: str, policy: HostPolicy, groups: Groups, selected: Collection[str], down: Collection[str]
) -> Iterator[str]:
    """Yield the reasons why a playbook cannot run. selected lists the hosts matched by --limit."""
    if unknown := [name for name in down if name not in groups["all"]]:
        yield f"Unknown host {', '.join(unknown)} in cluster_hosts_down. Choose from {', '.join(groups['all'])}"
    if set(selected) <= set(down):
        yield "All selected hosts are in cluster_hosts_down. If a host is back online, remove it from the list"
    if required := [name for name in expand_host_selectors(policy.requires, groups) if name in down]:
        yield (
            f"{playbook}.yml cannot run without {', '.join(required)} (listed in cluster_hosts_down). Start or replace the host,"
            " and remove it from that list; see docs/hosts_down.md"
        )
    lost = [name for name in groups.get("etcd", ()) if name in down]
    if QUORUM in policy.requires and lost and 2 * len(lost) >= len(groups["etcd"]):
        yield f"etcd has no quorum without {', '.join(lost)} (listed in cluster_hosts_down). See docs/runbooks/etcd-quorum.md"
    excluded = [name for name in expand_host_selectors(policy.uses, groups) if name not in (*selected, *down)]
    if excluded and policy.limit == "none":
        yield f"{playbook}.yml must also run on {', '.join(excluded)}. Run it without --limit, and list offline hosts in cluster_hosts_down"


def select_run_lock_hosts(groups: Groups, down: Collection[str]) -> list[str]:
    """Return the hosts that hold the run lock: the first three running hosts, preferring etcd members."""
    return [
        name
        for name in dict.fromkeys([*groups.get("etcd", ()), *expand_host_selectors(["all"], groups)])
        if name not in down
    ][:3]


def list_postponed_steps(groups: Groups, down: Collection[str]) -> list[str]:
    """Return the steps that are postponed on the remaining hosts while the given hosts are down."""
    steps = {
        "etcd": "etcd restarts",
        "valkey": "Valkey restarts and topology changes",
        "postgresql": "the pgBackRest check on all members",
        "backup": "the WAL archiving check",
    }
    return [step for group, step in steps.items() if set(groups.get(group, ())) & set(down)]
