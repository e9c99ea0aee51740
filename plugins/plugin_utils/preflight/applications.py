# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules about applications, their event stores and journals, and the hosts on which they run. No I/O."""

from __future__ import annotations

from collections.abc import Iterator

from ..applications.declare import declare
from ..applications.model import APPLICATIONS, GROUP, LISTS, SOURCES, entries
from .model import KNOWN_GROUPS, Inventory, Problem, rule

_READS = (
    "cluster_applications",
    "patroni_akka",
    "patroni_databases",
    "patroni_event_stores",
    "patroni_logical_slots",
    "patroni_users",
    "pgbouncer_databases",
    "tls_clients",
    "valkey_users",
)
# Which tier serves what an application names.
_TIERS = {"databases": "postgresql", "valkey": "valkey"}


@rule("application_clash", reads=_READS)
def application_clashes(inventory: Inventory) -> Iterator[Problem]:
    """Refuse applications that ask for what they can't have together, or with the operator's own entries."""
    for host in inventory.stack:
        for clash in declare(host.variables).clashes:
            yield Problem(
                rule="application_clash",
                hosts=(host.name,),
                subject="applications",
                found=clash.found,
                allowed="applications, event stores and journals that can have what they need",
                remedy=clash.remedy,
            )


@rule("application_groups", reads=_READS)
def application_groups(inventory: Inventory) -> Iterator[Problem]:
    """Refuse lists that hosts of one group alone have.

    Any host may be the one that tells what applications have. One without them would take their logins away, and one without the
    operator's own users would take those for an application's. Entries may hold passwords, so hosts alone are named.
    """
    stack = inventory.stack
    anyone = any(host.value(name) for host in stack for name in SOURCES)
    for variable in (*SOURCES, *LISTS) if anyone else ():
        first, *others = stack
        other = [host.name for host in others if (host.value(variable) or []) != (first.value(variable) or [])]
        if other:
            yield Problem(
                rule="application_groups",
                hosts=(),
                subject="applications" if variable == APPLICATIONS else variable,
                found=f"other entries on {', '.join(other)} than on {first.name}",
                allowed="one list in the whole inventory, as it has applications, event stores or journals",
                remedy="set it once, in group_vars/all",
            )


@rule("application_tier", reads=("cluster_applications",))
def application_tiers(inventory: Inventory) -> Iterator[Problem]:
    """Refuse an application that needs a tier without hosts."""
    named = {
        (str(entry.get("name")), need)
        for host in inventory.stack
        for entry in entries(host.value(APPLICATIONS))
        for need in _TIERS
        if entry.get(need)
    }
    for name, need in sorted(named):
        if not inventory.members(_TIERS[need]):
            yield Problem(
                rule="application_tier",
                hosts=(),
                subject="applications",
                found=f"the application {name} with {need}, and no host in the group {_TIERS[need]}",
                allowed="what the inventory has hosts for",
                remedy=f"fill the group {_TIERS[need]}, or remove {need} from the application",
            )


@rule("application_host")
def application_hosts(inventory: Inventory) -> Iterator[Problem]:
    """Refuse a host of the tier among those that no tier touches."""
    for host in inventory.members(GROUP):
        both = sorted(host.groups.intersection(KNOWN_GROUPS))
        if both:
            yield Problem(
                rule="application_host",
                hosts=(host.name,),
                subject=f"group {GROUP}",
                found=f"a host that is in {', '.join(both)} as well",
                allowed="hosts on which nothing of the tier runs: nothing is installed there",
                remedy=f"take the host out of the group {GROUP}",
            )
