# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules for logical replication slots. No I/O."""

from __future__ import annotations

import re
from collections.abc import Iterator

from ..model.cluster import ClusterHost, get_entry_names
from ..model.schema import to_integer
from .rule import Problem, host_rule


@host_rule("logical_slot", groups=["postgresql"])
def check_logical_slots(host: ClusterHost) -> Iterator[Problem]:
    """Reject slots that PostgreSQL or Patroni could not create."""
    subject, slots = "patroni_logical_slots", host.settings.declared_objects.logical_slots
    member_slots = [re.sub(r"[-.]", "_", name.lower()) for name in host.inventory_groups["postgresql"]]
    taken, databases = set(member_slots), get_entry_names(host.settings.declared_objects.databases)
    present = [one for one in slots if one.get("state") != "absent"]
    for slot in slots:
        name = slot["name"]
        if name in taken:
            found = f"the name {name} is already used by a member or another slot"
            yield Problem(subject, found, "unique names", "Rename the slot.")
        taken.add(name)
        if slot in present and slot.get("database") not in databases:
            found = f"slot {name} refers to undeclared database {slot.get('database', '(none)')}"
            remedy = "Correct the name, or add the database to patroni_databases."
            yield Problem(subject, found, ", ".join(databases) or "a declared database", remedy)
    parameters = host.settings.patroni_parameters
    if slots and str(level := parameters.get("wal_level", "logical")).lower() != "logical":
        yield Problem(subject, f"wal_level {level}", "logical", "Remove wal_level from patroni_parameters.")
    needed = len(present) + len(member_slots)
    for name in ("max_replication_slots", "max_wal_senders"):
        if present and needed > (limit := to_integer(parameters.get(name)) or 10):
            found = f"{needed} slots, including member slots"
            yield Problem(subject, found, f"{limit} ({name})", "Raise the limit in patroni_parameters.")
