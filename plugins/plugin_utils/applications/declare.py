# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What applications, event stores and journals add to the lists of users, databases, pools and certificates. No I/O.

Each of them asks for entries. Entries of one name are joined; an entry of the operator's own wins, key by key. Two that ask for different
things under one name clash, and so does an entry of the operator's own with which the application could not work.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from ...module_utils import own_users
from ...module_utils.postgresql import admission
from . import stores
from .model import APPLICATIONS, LISTS, RETIRED, SOURCES, Clash, DesiredState, Entry, entries

# A name becomes a role of PostgreSQL, a user of Valkey, a common name and a folder.
_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,40}\Z")
# Where an entry of the operator's own cannot say something else: the application would reach another database, or lose its session.
_FIXED = {"pgbouncer_databases": ("database", "pool_mode", "target"), "patroni_logical_slots": ("database", "plugin")}
# Drivers of these languages read the private key in another form (docs/drivers.md).
_FORMS = {"java": ["der", "pkcs12"]}


@dataclass(frozen=True)
class Declared:
    """What an inventory comes to.

    lists: the variables of LISTS with all their entries; added: of RETIRED, as `VARIABLE NAME`, what nobody listed himself; names: all that
    these variables have, in the same words; clashes: why it can't be done; absent: the users to remove, which lists leaves out.
    """

    lists: Mapping[str, list[Any]]
    added: tuple[str, ...]
    names: tuple[str, ...]
    clashes: tuple[Clash, ...]
    absent: tuple[str, ...]


def declare(given: Mapping[str, Any]) -> Declared:
    """Return the lists that roles work with.

    Parameter: given, the variables of SOURCES and LISTS as an inventory has them. What is malformed is left as it is: the argument
    specifications say what is wrong with it.
    """
    clashes = [*_names(given), *_strangers(given)]
    lists: dict[str, list[Any]] = {}
    added: list[str] = []
    for name in LISTS:
        desired_items = _joined([desired for desired in _desired_items(given) if desired.variable == name], clashes)
        own = given.get(name) or []
        lists[name] = _with_own(own, desired_items, clashes) if isinstance(own, list) else own
        listed = {str(entry.get("name")) for entry in entries(own)}
        added += [
            f"{name} {desired.name}" for desired in desired_items if name in RETIRED and desired.name not in listed
        ]
    names = [f"{name} {entry.get('name')}" for name in RETIRED for entry in entries(lists[name])]
    removed = [user for user in entries(lists["patroni_users"]) if user.get("state") == "absent"]
    absent = tuple(str(user.get("name")) for user in removed)
    if removed:
        lists["patroni_users"] = [user for user in lists["patroni_users"] if user not in removed]
        clashes += _still_needed(absent, lists)
    return Declared(lists, tuple(added), tuple(names), tuple(clashes), absent)


def _still_needed(absent: Iterable[str], lists: Mapping[str, list[Any]]) -> Iterator[Clash]:
    """Yield the absent users that another declaration refers to."""
    needed = dict.fromkeys(own_users.POSTGRESQL, "the cluster itself")
    for user in entries(lists["patroni_users"]):
        needed |= dict.fromkeys(
            map(str, [user.get("name"), *(user.get("member_of") or ())]), f"the user {user.get('name')}"
        )
    for database in entries(lists["patroni_databases"]):
        users = [database.get("owner"), *admission.users({**database, "access": entries(database.get("access"))})]
        needed |= dict.fromkeys(map(str, users), f"the database {database.get('name')}")
    for name in absent:
        if name in needed:
            yield Clash(
                f"patroni_users: {name} is absent, but {needed[name]} refers to it",
                "remove that reference, or keep the user",
            )


def _desired_items(given: Mapping[str, Any]) -> Iterator[DesiredState]:
    for entry in entries(given.get(APPLICATIONS)):
        yield from _of_application(entry)
    yield from stores.desired_items(given)


def _of_application(application: Entry) -> Iterator[DesiredState]:
    """Yield what an application asks for: a user where it has databases, each database as its owner, a user of Valkey, a certificate."""
    name = str(application.get("name"))
    who = f"the application {name}"
    databases = [str(database) for database in application.get("databases") or ()]
    if databases:
        yield DesiredState("patroni_users", {"name": name}, who)
    for database in databases:
        yield DesiredState("patroni_databases", {"name": database, "owner": name}, who)
        if application.get("connections"):
            pool = {"name": database, "pool_size": int(application["connections"])}
            yield DesiredState("pgbouncer_databases", pool, who)
    if application.get("valkey"):
        rules = {"rules": application["valkey_rules"]} if application.get("valkey_rules") else {}
        yield DesiredState("valkey_users", {"name": name, **rules}, who)
    forms = _FORMS.get(str(application.get("language") or ""), [])
    yield DesiredState("tls_clients", {"name": name, **({"forms": forms} if forms else {})}, who)


def _names(given: Mapping[str, Any]) -> Iterator[Clash]:
    """Yield names that are not possible, and names that stand there twice."""
    for variable in SOURCES:
        seen = set()
        for entry in entries(given.get(variable)):
            name = str(entry.get("name"))
            if name in own_users.ALL:
                yield Clash(f"{name} in {variable}, which is a user of the tier itself", "choose another name")
            elif not _NAME.match(name):
                allowed = "letters, digits, underscores, dots and dashes, at most 41, not beginning with a dot or dash"
                yield Clash(f"the name {name!r} in {variable}", f"take {allowed}")
            elif name in seen:
                yield Clash(f"{name} twice in {variable}", "give each a name of its own")
            seen.add(name)


def _strangers(given: Mapping[str, Any]) -> Iterator[Clash]:
    """Yield applications that would get no user: they have nothing to connect to."""
    for entry in entries(given.get(APPLICATIONS)):
        if not entry.get("databases") and not entry.get("valkey"):
            name = entry.get("name")
            yield Clash(
                f"the application {name} without users: it names no databases, and not valkey",
                "name what it uses, or remove it",
            )


def _joined(desired_items: Iterable[DesiredState], clashes: list[Clash]) -> list[DesiredState]:
    """Return one wish for each name, and note wishes that exclude each other."""
    found: dict[str, DesiredState] = {}
    for desired in desired_items:
        other = found.get(desired.name)
        found[desired.name] = _join(other, desired, clashes) if other else desired
    return list(found.values())


def _join(first: DesiredState, second: DesiredState, clashes: list[Clash]) -> DesiredState:
    for key in first.entry.keys() & second.entry.keys() - {"access", "database_settings"}:
        if first.entry[key] != second.entry[key]:
            found = f"{first.variable}: {first.name} with {key} {first.entry[key]} for {first.who}, {second.entry[key]} for {second.who}"
            clashes.append(Clash(found, f"list {first.name} in {first.variable} yourself, or rename one of them"))
    both = [
        str(access["schema"]) for access in second.entry.get("access", ()) if access["schema"] in _schemas(first.entry)
    ]
    if both:
        found = f"the schema {', '.join(both)} of {first.name} for {first.who} and for {second.who}"
        clashes.append(Clash(found, "give each a schema of its own"))
    return DesiredState(first.variable, _over(first.entry, second.entry), first.who)


def _schemas(entry: Entry) -> set[Any]:
    return {access.get("schema") for access in entries(entry.get("access"))}


def _over(derived: Entry, own: Entry) -> dict[str, Any]:
    """Return an entry in which the second one wins, key by key, and schema by schema."""
    joined = {**derived, **own}
    if derived.get("access") and own.get("access"):
        taken = _schemas(own)
        joined["access"] = [each for each in derived["access"] if each["schema"] not in taken] + list(own["access"])
    if derived.get("database_settings") and own.get("database_settings"):
        joined["database_settings"] = {**derived["database_settings"], **own["database_settings"]}
    return joined


def _with_own(own: list[Any], desired_items: list[DesiredState], clashes: list[Clash]) -> list[Any]:
    """Return the operator's own entries, completed, and then the others."""
    by_name = {desired.name: desired for desired in desired_items}
    found = []
    for entry in own:
        desired = by_name.pop(str(entry.get("name")), None) if isinstance(entry, Mapping) else None
        if desired:
            clashes.extend(_against_own(desired, entry))
        found.append(_over(desired.entry, entry) if desired else entry)
    return found + [desired.entry for desired in by_name.values()]


def _against_own(desired: DesiredState, own: Entry) -> Iterator[Clash]:
    for key in _FIXED.get(desired.variable, ()):
        if key in desired.entry and own.get(key, desired.entry[key]) != desired.entry[key]:
            found = f"{desired.variable}: {desired.name} with {key} {own[key]}, and {desired.who} needs {desired.entry[key]}"
            yield Clash(found, "correct the entry, or rename it")
    if own.get("state") == "absent":
        yield Clash(
            f"{desired.variable}: {desired.name} is absent, but {desired.who} needs it", "remove that declaration first"
        )
    if "NOLOGIN" in [str(flag).upper() for flag in own.get("flags") or ()]:
        yield Clash(
            f"{desired.variable}: {desired.name} may not log in, and {desired.who} does",
            "take NOLOGIN out of its flags",
        )
