# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Expand applications, event stores and journals into users, databases, pools and certificates. No I/O.

Entries with the same name are merged, and explicit inventory entries take precedence key by key. A conflict is reported if two
derived entries disagree, or if an explicit entry would break the application.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from ...module_utils import reserved_users
from ...module_utils.postgresql import database_privileges
from . import event_stores
from .entries import APPLICATIONS, LISTS, RETIRED, SOURCES, DeclarationConflict, DerivedEntry, Entry, iter_mappings

# These keys cannot be overridden, or the application would connect to the wrong database or lose its session.
_FIXED = {"pgbouncer_databases": ("database", "pool_mode", "target"), "patroni_logical_slots": ("database", "plugin")}
# Drivers for these languages need the private key in a different format (docs/drivers.md).
_FORMATS = {"java": ["der", "pkcs12"]}


@dataclass(frozen=True)
class ExpandedDeclarations:
    """The expanded declarations of an inventory.

    `lists` contains the merged LISTS variables. `names` lists every entry in the RETIRED variables as `VARIABLE NAME`, and `added`
    only the derived ones. `conflicts` lists conflicts. `absent` names the users to remove, which are omitted from `lists`.
    """

    lists: Mapping[str, list[Any]]
    added: tuple[str, ...]
    names: tuple[str, ...]
    conflicts: tuple[DeclarationConflict, ...]
    absent: tuple[str, ...]


def expand_applications(given: Mapping[str, Any]) -> ExpandedDeclarations:
    """Return the merged lists used by the roles.

    `given` contains the inventory values for SOURCES and LISTS. Malformed values are passed through unchanged
    so that argument validation can report them.
    """
    conflicts = [*_find_name_conflicts(given), *_find_apps_without_databases(given)]
    lists: dict[str, list[Any]] = {}
    added: list[str] = []
    for name in LISTS:
        derived_entries = _merge_entries_by_name(
            [desired for desired in _derive_inventory_entries(given) if desired.variable == name], conflicts
        )
        own = given.get(name) or []
        lists[name] = _merge_explicit_entries(own, derived_entries, conflicts) if isinstance(own, list) else own
        listed = {str(entry.get("name")) for entry in iter_mappings(own)}
        added += [
            f"{name} {desired.name}" for desired in derived_entries if name in RETIRED and desired.name not in listed
        ]
    names = [f"{name} {entry.get('name')}" for name in RETIRED for entry in iter_mappings(lists[name])]
    removed = [user for user in iter_mappings(lists["patroni_users"]) if user.get("state") == "absent"]
    absent = tuple(str(user.get("name")) for user in removed)
    if removed:
        lists["patroni_users"] = [user for user in lists["patroni_users"] if user not in removed]
        conflicts += _check_absent_user_refs(absent, lists)
    return ExpandedDeclarations(lists, tuple(added), tuple(names), tuple(conflicts), absent)


def _check_absent_user_refs(absent: Iterable[str], lists: Mapping[str, list[Any]]) -> Iterator[DeclarationConflict]:
    """Yield the absent users that another declaration refers to."""
    needed = dict.fromkeys(reserved_users.POSTGRESQL, "the cluster itself")
    for user in iter_mappings(lists["patroni_users"]):
        needed |= dict.fromkeys(
            map(str, [user.get("name"), *(user.get("member_of") or ())]), f"the user {user.get('name')}"
        )
    for database in iter_mappings(lists["patroni_databases"]):
        users = [
            database.get("owner"),
            *database_privileges.list_allowed_users({**database, "access": iter_mappings(database.get("access"))}),
        ]
        needed |= dict.fromkeys(map(str, users), f"the database {database.get('name')}")
    for name in absent:
        if name in needed:
            yield DeclarationConflict(
                f"patroni_users: {name} is marked as absent but is still referenced by {needed[name]}",
                "Remove the reference, or do not mark the user as absent.",
            )


def _derive_inventory_entries(given: Mapping[str, Any]) -> Iterator[DerivedEntry]:
    for entry in iter_mappings(given.get(APPLICATIONS)):
        yield from _derive_application_entries(entry)
    yield from event_stores.derive_inventory_entries(given)


def _derive_application_entries(application: Entry) -> Iterator[DerivedEntry]:
    """Yield the PostgreSQL user, databases, pools, Valkey user and certificate that an application needs."""
    name = str(application.get("name"))
    source = f"the application {name}"
    databases = [str(database) for database in application.get("databases") or ()]
    if databases:
        yield DerivedEntry("patroni_users", {"name": name}, source)
    for database in databases:
        yield DerivedEntry("patroni_databases", {"name": database, "owner": name}, source)
        if application.get("connections"):
            pool = {"name": database, "pool_size": int(application["connections"])}
            yield DerivedEntry("pgbouncer_databases", pool, source)
    if application.get("valkey"):
        rules = {"rules": application["valkey_rules"]} if application.get("valkey_rules") else {}
        yield DerivedEntry("valkey_users", {"name": name, **rules}, source)
    formats = _FORMATS.get(str(application.get("language") or ""), [])
    yield DerivedEntry("tls_clients", {"name": name, **({"formats": formats} if formats else {})}, source)


def _find_name_conflicts(given: Mapping[str, Any]) -> Iterator[DeclarationConflict]:
    """Yield conflicts for reserved and duplicate names."""
    for variable in SOURCES:
        seen = set()
        for entry in iter_mappings(given.get(variable)):
            name = str(entry.get("name"))
            if name in reserved_users.ALL:
                yield DeclarationConflict(
                    f"{name} in {variable} is reserved for an internal user", "Choose another name."
                )
            elif name in seen:
                yield DeclarationConflict(f"{name} appears twice in {variable}", "Give each entry a unique name.")
            seen.add(name)


def _find_apps_without_databases(given: Mapping[str, Any]) -> Iterator[DeclarationConflict]:
    """Yield conflicts for applications that use neither PostgreSQL nor Valkey."""
    for entry in iter_mappings(given.get(APPLICATIONS)):
        if not entry.get("databases") and not entry.get("valkey"):
            name = entry.get("name")
            yield DeclarationConflict(
                f"application {name} does not define 'databases' or 'valkey'",
                "Set 'databases' or 'valkey', or remove the application.",
            )


def _merge_entries_by_name(
    derived_entries: Iterable[DerivedEntry], conflicts: list[DeclarationConflict]
) -> list[DerivedEntry]:
    """Merge entries by name, appending any conflicts to `conflicts`."""
    found: dict[str, DerivedEntry] = {}
    for desired in derived_entries:
        other = found.get(desired.name)
        found[desired.name] = _merge_derived_entries(other, desired, conflicts) if other else desired
    return list(found.values())


def _merge_derived_entries(
    first: DerivedEntry, second: DerivedEntry, conflicts: list[DeclarationConflict]
) -> DerivedEntry:
    for key in first.entry.keys() & second.entry.keys() - {"access", "database_settings"}:
        if first.entry[key] != second.entry[key]:
            values = " but ".join(f"{one.entry[key]} for {one.source}" for one in (first, second))
            found = f"{first.variable}: {first.name} has {key} {values}"
            conflicts.append(
                DeclarationConflict(
                    found, f"Declare {first.name} explicitly in {first.variable}, or use different names."
                )
            )
    both = [
        str(access["schema"])
        for access in second.entry.get("access", ())
        if access["schema"] in _list_schemas(first.entry)
    ]
    if both:
        found = f"schema {', '.join(both)} in {first.name} is used by both {first.source} and {second.source}"
        conflicts.append(DeclarationConflict(found, "Use separate schemas."))
    return DerivedEntry(first.variable, _merge_entry_overrides(first.entry, second.entry), first.source)


def _list_schemas(entry: Entry) -> set[Any]:
    return {access.get("schema") for access in iter_mappings(entry.get("access"))}


def _merge_entry_overrides(derived: Entry, own: Entry) -> dict[str, Any]:
    """Merge two entries by key and by schema, with `own` taking precedence."""
    joined = {**derived, **own}
    if derived.get("access") and own.get("access"):
        taken = _list_schemas(own)
        joined["access"] = [each for each in derived["access"] if each["schema"] not in taken] + list(own["access"])
    if derived.get("database_settings") and own.get("database_settings"):
        joined["database_settings"] = {**derived["database_settings"], **own["database_settings"]}
    return joined


def _merge_explicit_entries(
    own: list[Any], derived_entries: list[DerivedEntry], conflicts: list[DeclarationConflict]
) -> list[Any]:
    """Return the explicit entries merged with derived values, followed by the remaining derived entries."""
    by_name = {desired.name: desired for desired in derived_entries}
    found = []
    for entry in own:
        desired = by_name.pop(str(entry.get("name")), None) if isinstance(entry, Mapping) else None
        if desired:
            conflicts.extend(_find_override_conflicts(desired, entry))
        found.append(_merge_entry_overrides(desired.entry, entry) if desired else entry)
    return found + [desired.entry for desired in by_name.values()]


def _find_override_conflicts(desired: DerivedEntry, own: Entry) -> Iterator[DeclarationConflict]:
    for key in _FIXED.get(desired.variable, ()):
        if key in desired.entry and own.get(key, desired.entry[key]) != desired.entry[key]:
            found = f"{desired.variable}: {desired.name} has {key} {own[key]}, but {desired.source} needs {desired.entry[key]}"
            yield DeclarationConflict(found, "Change the conflicting value, or rename the entry.")
    if own.get("state") == "absent":
        yield DeclarationConflict(
            f"{desired.variable}: {desired.name} is marked as absent but is required by {desired.source}",
            "First remove the entry that depends on it.",
        )
    if "NOLOGIN" in [str(flag).upper() for flag in own.get("flags") or ()]:
        yield DeclarationConflict(
            f"{desired.variable}: {desired.name} has NOLOGIN, but {desired.source} logs in as this user",
            "Remove NOLOGIN from the user's flags.",
        )
