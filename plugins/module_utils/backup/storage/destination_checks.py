# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Check the inventory's repositories and off-site targets from one host, using the controller's passphrases.

The checks are:

- passphrases: each passphrase is already deployed, or opens its destination. It replaces a deployed one only if that can be verified.
- secrets: each reachable destination has a current copy of the secret store.
- owners: no other cluster is using a destination. An unreachable destination passes, so that an outage does not block site.yml.
- deletion: no other cluster is using, or has backups in, a repository or backup directory on this host.
- locks: the access key cannot destroy a version in a locked bucket. Only this check writes anything: a test object.
"""

from __future__ import annotations

import contextlib
import os
import re
import shutil
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Any

from ...errors import OperationError
from ...health import Finding
from ...host.files.content import read_text
from ...pgbackrest import catalog, command_options, heartbeat, temporary_client
from ..scheduling import context as contexts
from . import manifest, object_lock, offsite, secret_copies, store

PGBACKREST_CONFIG = "/etc/pgbackrest.conf"
ARGUMENTS: dict[str, Any] = {
    "checks": {"type": "list", "elements": "str", "choices": ["passphrases", "secrets", "owners", "deletion", "locks"]},
    "cluster": {"type": "str", "required": True},
    # The addresses of the cluster's hosts.
    "addresses": {"type": "list", "elements": "str", "required": True},
    # Identifies the current revision of the secret store.
    "store_digest": {"type": "str", "default": ""},
    "repositories": {"type": "list", "elements": "dict", "default": []},
    "offsite": {"type": "list", "elements": "dict", "default": []},
    "locked_buckets": {"type": "list", "elements": "dict", "default": []},
}
RECOVERY_REMEDY = "Correct the passphrase in the inventory, or import it with secrets.yml; see docs/backup.md"

Options = Mapping[str, Any]


def check_destinations(options: Options) -> list[Finding]:
    """Return the findings of the checks in ARGUMENTS. Raises OSError, and OperationError if the host's backup configuration is damaged."""
    if options["checks"] == ["locks"]:
        return list(_check_object_locks(options))
    return [
        *(finding for entry in options["repositories"] for finding in _check_repository(entry, options)),
        *(finding for entry in options["offsite"] for finding in _check_offsite_target(entry, options)),
        *(_check_backup_dir_not_shared(options["cluster"]) if "deletion" in options["checks"] else ()),
        *(secret_copies.check_copies(options) if "secrets" in options["checks"] else ()),
    ]


def _check_object_locks(options: Options) -> Iterator[Finding]:
    for entry in options["locked_buckets"]:
        error = _call_and_return_error(partial(object_lock.verify_lock, entry, options["cluster"]))
        # An outage must not block a deployment. The scheduled job reports it.
        if error and error.remedy:
            actual = f"locked is true, but {error.problem}"
            yield Finding("backup_unlocked", "critical", entry["name"], actual, "locked versions", f"{error.remedy}.")


def _check_repository(entry: command_options.RepositoryEntry, options: Options) -> Iterator[Finding]:
    stanza, number, checks, where = options["cluster"], entry["number"], options["checks"], entry["name"]
    is_local = not command_options.build_storage_options(entry)
    config = read_text(PGBACKREST_CONFIG)
    match = re.search(rf"^repo{number}-cipher-pass=(.*)$", config, re.MULTILINE)
    deployed, desired = match[1].strip() if match else "", str(entry["passphrase"]).strip() if entry["encrypt"] else ""
    must_open = "passphrases" in checks and desired != deployed
    must_be_unused = "owners" in checks or ("deletion" in checks and is_local)
    if "deletion" in checks and is_local:
        yield from _check_repository_not_shared(entry, stanza)
    # A new host has no pgBackRest yet. It is checked before Patroni starts, and when the stanza is created.
    is_new = not ("tls-server-auth=" in config and shutil.which("pgbackrest"))
    if is_new or not (must_open or must_be_unused):
        return
    with temporary_client.open_pgbackrest_runner(stanza, [entry]) as run:
        # Listing needs no passphrase, so this distinguishes an outage from a wrong passphrase.
        outage = _call_and_return_error(lambda: heartbeat.read_heartbeats(run, stanza, number))
        if must_open:
            verify = partial(_verify_repository_passphrase, run, stanza, number)
            yield from _check_passphrase(where, deployed, desired, outage=outage, verify=verify)
        if must_be_unused and not outage:
            yield from _check_destination_owner(
                where, lambda: heartbeat.require_no_other_primary(run, stanza, [number], options["addresses"])
            )


def _verify_repository_passphrase(run: catalog.CommandRunner, stanza: str, number: int) -> None:
    try:
        catalog.read_repository_info(run, stanza, number)
    except OperationError as error:
        raise OperationError("pgBackRest cannot decrypt or parse the stanza's info files") from error


def _check_repository_not_shared(entry: command_options.RepositoryEntry, stanza: str) -> Iterator[Finding]:
    with contextlib.suppress(FileNotFoundError):
        if others := sorted(set(os.listdir(f"{entry['path']}/backup")) - {stanza}):
            actual = f"{entry['path']} also contains backups of {', '.join(others)}"
            remedy = f"Omit destroy_repositories, and delete the {stanza} directories under {entry['path']} manually."
            yield Finding("backup_destination_shared", "critical", entry["name"], actual, "one cluster", remedy)


def _check_backup_dir_not_shared(cluster: str) -> Iterator[Finding]:
    directory = contexts.load_backup_context(contexts.CONFIG).backup_dir if os.path.exists(contexts.CONFIG) else ""
    backups = (found for engine in manifest.ENGINES for found in store.list_backups(directory, engine))
    if directory and (others := sorted({found.manifest.cluster for found in backups if found.manifest} - {cluster})):
        found = f"{directory} also contains backups of {', '.join(others)}"
        remedy = f"Omit destroy_repositories, and delete the backups of {cluster} manually."
        yield Finding("backup_destination_shared", "critical", "backup_dir", found, "one cluster", remedy)


def _check_offsite_target(entry: Options, options: Options) -> Iterator[Finding]:
    checks, where = options["checks"], f"{entry['name']} (off-site)"
    # A new host runs the same checks when it claims the target.
    if checks == ["deletion"] or not (os.path.exists(contexts.CONFIG) and shutil.which("rclone")):
        return
    config = contexts.load_backup_context(contexts.CONFIG).config
    context = contexts.BackupContext({**config, "cluster": options["cluster"], "addresses": options["addresses"]})
    deployed = next(
        (_get_destination_secret(one) for one in config.get("offsite", ()) if one["name"] == entry["name"]), ""
    )
    if checks == ["passphrases"] and _get_destination_secret(entry) == deployed:
        return
    target = offsite.OffsiteTarget(context, entry)
    outage = _call_and_return_error(lambda: offsite.list_names_under_prefix(target))
    # Unlike pgBackRest, rclone works with a wrong passphrase, so a deployed one may be wrong too.
    if target.encrypted or _get_destination_secret(entry) != deployed:
        verify = partial(offsite.verify_target_secret, target)
        yield from _check_passphrase(where, deployed, _get_destination_secret(entry), outage=outage, verify=verify)
    if "owners" in checks and not outage:
        yield from _check_destination_owner(where, lambda: offsite.require_target_ownership(context, target))


def _get_destination_secret(entry: Options) -> str:
    return str(entry.get("crypt_password") or entry.get("digest_key") or "")


def _check_passphrase(
    where: str,
    deployed: str,
    desired: str,
    *,
    outage: OperationError | None,
    verify: Callable[[], object],
) -> Iterator[Finding]:
    if outage:
        if deployed in ("", desired):
            return
        actual = f"a passphrase that is not yet deployed cannot be verified, because the destination is unreachable: {outage}"
        remedy = "Make the destination reachable, and check its settings and passphrase on the controller"
    elif error := _call_and_return_error(verify):
        actual = f"the controller's passphrase does not open the backups: {error.problem}"
        remedy = error.remedy or RECOVERY_REMEDY
    else:
        return
    yield Finding("backup_passphrase", "critical", where, actual, "a passphrase that opens the backups", f"{remedy}.")


def _check_destination_owner(where: str, verify: Callable[[], object]) -> Iterator[Finding]:
    # An error without a remedy is an outage, which backup_repository_unreachable reports.
    if (error := _call_and_return_error(verify)) and error.remedy:
        yield Finding("backup_destination_shared", "critical", where, error.problem, "one cluster", f"{error.remedy}.")


def _call_and_return_error(action: Callable[[], object]) -> OperationError | None:
    try:
        action()
    except OperationError as error:
        return error
    return None
