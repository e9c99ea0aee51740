# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Find the obstacles to an import, and choose between replication and a dump. No I/O.

list_unaccepted_obstacles describes the form of an obstacle.
"""

from __future__ import annotations

import math
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from ..errors import OperationError
from ..formatting import format_count, format_duration, format_size, list_unaccepted_obstacles
from ..postgresql.admin_session import IMPORT_NAME
from ..postgresql.major_versions import Behavior
from ..postgresql_upgrade.logical import prerequisites as restrictions
from ..postgresql_upgrade.logical.prerequisites import join_truncated
from .queries import REVERSE_GROUP
from .roles import RoleMapping

OLDEST_VERSION = 13
# One applies the changes, and one copies a table.
CONNECTIONS = 2
# Their data is in tables of their own, or they would start jobs on both sides.
UNSUPPORTED_EXTENSIONS = ("pg_cron", "timescaledb")
REVERSE_NOTE = (
    "After the cutover, changes will be replicated back to the source, which must be able to connect to this cluster."
    f" {restrictions.REVERSE_EFFECTS}"
)
Obstacles = Iterator[tuple[str, str]]


@dataclass(frozen=True)
class ImportFacts:
    """What was observed on both sides.

    source, target: the results of queries.SOURCE and queries.TARGET. contents: that of the upgrade's CONTENTS.
    properties: those of the source database, from read_database_properties. roles: the names in its schema.
    can_unblock: whether the account can connect to another database. locales: the output of `locale -a` on the target.
    is_target_used: whether the target database has tables. encoding: its encoding. free_bytes: the space on the target's disk.
    """

    source: Mapping[str, Any]
    contents: Mapping[str, Any]
    properties: Mapping[str, Any]
    roles: Collection[str]
    can_unblock: bool
    target: Mapping[str, Any]
    locales: Collection[str]
    is_target_used: bool
    encoding: str
    free_bytes: int


@dataclass(frozen=True)
class ImportPlan:
    """Whether to dump instead of replicating, whether the source's locale is available, and a description for the operator."""

    is_offline: bool
    keeps_locale: bool
    summary: str


def omit_extension_tables(contents: Mapping[str, Any], source: Mapping[str, Any]) -> dict[str, Any]:
    """Return the result of CONTENTS without the tables that CREATE EXTENSION fills, which the account usually does not own."""
    return {**contents, "tables": [one for one in contents["tables"] if one["name"] not in source["extension_tables"]]}


def plan_import(
    facts: ImportFacts, roles: RoleMapping, database: str, accepted: Collection[str], *, reverse: bool
) -> ImportPlan:
    """Plan the import into a database. With `reverse`, changes are replicated back after the cutover.

    Raises OperationError with every obstacle that is not accepted.
    """
    source = facts.source
    duration = format_duration(math.ceil(source["bytes"] / restrictions.COPY_RATE))
    reasons = [*_list_replication_blockers(facts)]
    obstacles = [*_find_source_obstacles(facts), *_find_target_obstacles(facts, roles, database)]
    if reasons:
        dump = f"A dump and restore would keep applications from writing for about {duration}"
        obstacles.append(
            ("offline", f"Logical replication is not available, because {'; and '.join(reasons)}. {dump}. Fix that")
        )
    is_offline = bool(reasons) and "offline" in accepted
    obstacles += () if is_offline else _find_replication_obstacles(facts)
    obstacles += find_reverse_obstacles(source, facts.target, is_offline=is_offline) if reverse else ()
    renamed = [
        f"{name} becomes {new}" for name in facts.roles if (new := roles.find_target_role(name)) not in ("", name)
    ]
    settings = sorted({setting.partition("=")[0] for setting in facts.properties["settings"]})
    notes = [
        f"The source runs PostgreSQL {source['version']} and has {format_size(source['bytes'])} in"
        f" {format_count(len(facts.contents['tables']), 'table')}. Copying that takes about {duration}.",
    ]
    if renamed:
        notes.append(f"Roles: {', '.join(renamed)}.")
    if settings:
        notes.append(f"The source database sets {', '.join(settings)}. Declare what you need in patroni_databases.")
    if reverse:
        notes.append(REVERSE_NOTE)
    if problems := list_unaccepted_obstacles(obstacles, accepted):
        raise OperationError(" ".join(["Nothing was changed.", *problems, *notes]))
    notes += [f"Accepted: {message.partition('. ')[0]}." for _name, message in obstacles]
    return ImportPlan(is_offline, "locale" not in dict(obstacles), " ".join(notes))


def _list_replication_blockers(facts: ImportFacts) -> Iterator[str]:
    source = facts.source
    if source["wal_level"] != "logical":
        yield f"the source has wal_level={source['wal_level']} instead of logical"
    if not source["may_replicate"]:
        yield f"{source['account']} lacks the REPLICATION attribute"
    if min(source["free_slots"], source["free_senders"]) < CONNECTIONS:
        yield f"max_replication_slots and max_wal_senders leave fewer than {CONNECTIONS} free on the source"
    if facts.contents["objects"]:
        yield f"the source has {format_count(facts.contents['objects'], 'large object')}, which must be moved to bytea columns"
    for table in (table for table in facts.contents["tables"] if table["logged"]):
        for _name, message in restrictions.check_replica_identity("the source", table):
            problem, _period, remedy = message.rpartition(". ")
            yield f"{problem} ({remedy[0].lower()}{remedy[1:]})"


def _find_source_obstacles(facts: ImportFacts) -> Obstacles:
    source, account = facts.source, facts.source["account"]
    if not OLDEST_VERSION <= source["version"] <= facts.target["version"]:
        yield (
            "",
            f"The source runs PostgreSQL {source['version']}. Expected {OLDEST_VERSION} to {facts.target['version']}",
        )
    if source["is_replica"]:
        yield "", "The source is a replica. Set import_source to its primary"
    if not source["owns_database"]:
        yield (
            "",
            f"{account} cannot block logins at the cutover. Make it a member of {facts.properties['owner']}, which owns the database",
        )
    if not facts.can_unblock:
        yield (
            "",
            f"{account} could not allow logins again after the cutover. Let it connect to the database postgres or template1",
        )
    if source["not_owned"]:
        yield "", f"{account} does not own {join_truncated(source['not_owned'])}. Make it a member of the owners' roles"
    if source["not_permitted"]:
        yield (
            "",
            f"{account} cannot read or lock {join_truncated(source['not_permitted'])}. Grant it SELECT and UPDATE on them",
        )
    if source["protected_users"]:
        yield (
            "",
            f"{account} cannot end the sessions of {join_truncated(source['protected_users'])}. Grant it pg_signal_backend",
        )
    if source["filtered"]:
        yield (
            "",
            f"Row-level security hides rows of {join_truncated(source['filtered'])} from {account}. Give it the BYPASSRLS attribute",
        )
    if others := [name for name in source["publications"] if re.fullmatch(IMPORT_NAME, name)]:
        yield "", f"The source has the publication {others[0]} of another import. Finish that import or roll it back"
    elif omitted := [*source["event_triggers"], *source["publications"], *facts.contents["subscriptions"]]:
        kinds = "Event triggers, publications and subscriptions"
        yield (
            "omitted",
            f"{kinds} are not imported ({join_truncated(omitted)}). Drop them, since they may act on both sides",
        )
    if names := [name for name in source["extensions"] if name in UNSUPPORTED_EXTENSIONS]:
        yield (
            "",
            f"The extension {names[0]} cannot be imported. Drop it on the source, and declare it after the cutover",
        )


def _find_target_obstacles(facts: ImportFacts, roles: RoleMapping, database: str) -> Obstacles:
    if names := [name for name in facts.source["extensions"] if name not in facts.target["extensions"]]:
        yield (
            "",
            f"The cluster lacks the extensions {', '.join(names)}. Declare them in patroni_databases, and run site.yml",
        )
    if names := [name for name in facts.roles if not roles.find_target_role(name)]:
        remedy = (
            "Declare them in patroni_users, or use import_roles to map them to declared users that are not superusers"
        )
        yield "", f"The source's roles {', '.join(names)} have no counterpart in the cluster. {remedy}"
    known, remedy = {*map(_normalize_locale, facts.locales)}, "Add locales-all to host_packages_extra, and run site.yml"
    if names := [name for name in facts.source["locales"] if _normalize_locale(name) not in known]:
        yield "", f"Columns use collations whose locales the hosts lack ({', '.join(names)}). {remedy}"
    if names := sorted(
        {one for one in (facts.properties["collate"], facts.properties["ctype"]) if _normalize_locale(one) not in known}
    ):
        # The comparison requires the same encoding on both sides.
        yield (
            "locale" if facts.encoding == facts.properties["encoding"] else "",
            f"The hosts lack the database's locale {', '.join(names)}, so text would sort in another order. {remedy}",
        )
    if facts.is_target_used:
        yield (
            "existing",
            f"The database {database} has tables, and would be renamed at the cutover. Choose another import_database",
        )
    if facts.free_bytes < (needed := restrictions.estimate_disk_space(facts.source["bytes"])):
        yield (
            "space",
            f"The import needs {format_size(needed)}, but the primary has {format_size(facts.free_bytes)} free. Expand the disks",
        )


def _find_replication_obstacles(facts: ImportFacts) -> Obstacles:
    if names := list(restrictions.find_keyless_tables(facts.contents)):
        problem = (
            f"Tables without a primary key get REPLICA IDENTITY FULL until the import ends ({join_truncated(names)})"
        )
        yield "keyless", f"{problem}. That briefly locks them, and each update scans the whole copy. Add a primary key"
    if names := [table["name"] for table in facts.contents["tables"] if not table["logged"]]:
        yield "unlogged", f"Unlogged tables will be empty ({join_truncated(names)}). Run ALTER TABLE ... SET LOGGED"
    if names := facts.source["extension_data"]:
        yield (
            "extension_data",
            f"Rows that you added to the tables of extensions are not imported ({join_truncated(names)}). Save them",
        )
    if facts.target["free_workers"] < CONNECTIONS:
        yield "", "The cluster has too few free workers. Increase max_logical_replication_workers in patroni_parameters"
    if not facts.target["is_synchronous"]:
        problem = "A failover of this cluster can lose rows, after which the cutover fails and the copy starts over"
        yield "asynchronous", f"{problem}. Set patroni_synchronous_mode to quorum"


def find_reverse_obstacles(source: Mapping[str, Any], target: Mapping[str, Any], *, is_offline: bool) -> Obstacles:
    """Yield the obstacles to replicating back. source and target are the results of queries.SOURCE and queries.TARGET."""
    if not source["may_subscribe"]:
        remedy = (
            "Grant it pg_create_subscription"
            if Behavior.SUBSCRIBER_ROLE.applies_to(source["version"])
            else "Use a superuser"
        )
        yield "", f"{source['account']} cannot subscribe to this cluster. {remedy}, or unset import_reverse"
    if target["wal_level"] != "logical":
        remedy = "Set it in patroni_parameters, and run site.yml and then update.yml, which restarts every member"
        yield "", f"import_reverse needs wal_level=logical in this cluster. {remedy}"
    if not target["admits_source"]:
        remedy = f'Add "hostssl all +{REVERSE_GROUP} all scram-sha-256" to patroni_hba, and run site.yml'
        yield (
            "",
            f"This cluster requires a client certificate, which the source cannot present for import_reverse. {remedy}",
        )
    if is_offline:
        yield "", "import_reverse cannot be combined with a dump and restore. Unset it"


def _normalize_locale(name: str) -> str:
    """The C library treats en_US.UTF-8 and en_US.utf8 as the same."""
    language, dot, encoding = name.partition(".")
    return language + dot + encoding.lower().replace("-", "")
