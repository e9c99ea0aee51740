# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The conditions for a clone. Each function yields the problems that it finds. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

from ....module_utils.pgbackrest.restore_state import MemberFacts
from ..framework import Context, Values

REQUIRED = {
    "s3": ("bucket", "endpoint", "region"),
    "azure": ("account", "container"),
    "sftp": ("endpoint", "user", "private_key", "known_hosts", "path"),
    "disk": ("path",),
}


def check_clone_source(source: Values, cluster_name: str) -> Iterator[str]:
    """Check clone_source."""
    kind = source.get("type", "")
    has_key = kind in ("s3", "azure") and source.get("key_type", "shared") in ("shared", "sas")
    secrets = {"key": has_key, "key_secret": has_key and kind == "s3", "passphrase": source.get("encrypt", True)}
    required = ("cluster_name", "type", *REQUIRED.get(kind, ()), *filter(secrets.get, secrets))
    if missing := [key for key in required if key not in source]:
        yield f"clone_source is missing {', '.join(missing)}. See docs/clone.md."
    if source.get("cluster_name") == cluster_name:
        yield (
            f"The clone has the same name as its source, {cluster_name}. Set a different cluster_name, "
            "or rebuild the source itself with disaster_recovery.yml."
        )
    if source.get("endpoint", "").lower().startswith("http://"):
        yield "clone_source.endpoint uses HTTP, which would expose the backups. Use HTTPS."


def check_clone_options(context: Context) -> Iterator[str]:
    """Check the other options and the inventory."""
    options, name = context.options, context.plan["name"]
    if missing := [host for host in context.managed_hosts if host not in context.hosts]:
        yield f"Cloning requires all hosts, but this run excludes {', '.join(missing)}. Remove --limit."
    if options["confirm_restore"] != name and not context.check_mode:
        yield f"This playbook replaces all PostgreSQL data and physical backups of {name}. To continue, add -e confirm_restore={name}."
    if options["restore_repository_time"] and options["clone_source"].get("type") != "s3":
        yield "restore_repository_time requires a clone_source of type s3, in a bucket with versioning."
    if options["restore_action"] != "restore":
        yield "restore_action does not apply to clone.yml. Use it with restore_postgresql.yml."
    if options["confirm_new_cluster"]:
        yield "confirm_new_cluster is not allowed in clone.yml because it would delete existing backups. Use an empty repository."
    if context.plan["patroni"]["standby_cluster"]:
        yield "A clone cannot be a standby cluster. Remove patroni_standby_cluster."


def check_hosts_empty(members: Sequence[MemberFacts]) -> Iterator[str]:
    """Check that the hosts have no data, except that of an earlier clone."""
    if protected := [member.name for member in members if member.protected]:
        yield (
            f"Refusing to overwrite another cluster's data on {', '.join(protected)}. "
            "Check the inventory, or remove that cluster with destroy.yml."
        )


def check_source_repository(own: Sequence[Values], source: Values, preview: Values) -> Iterator[str]:
    """Check that the source is none of the clone's own repositories, and has a suitable backup."""

    def get_location(entry: Values) -> list[Any]:
        return [
            entry["path"].rstrip("/"),
            *map(entry.get, ("type", "endpoint" if entry["type"] == "sftp" else "bucket", "account", "container")),
        ]

    for entry in own:
        if get_location(entry) == get_location(source):
            yield f"Repository {entry['name']} has the same location as the source. Set a different path in pgbackrest_repositories."
    if problem := preview.get("problem"):
        # The planner's messages refer to the variables for a cluster's own repositories.
        problem = problem.replace("cluster_name", "clone_source.cluster_name")
        yield f"{problem.replace('pgbackrest_repositories', 'clone_source')}."
