# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Copy a backup destination as it was at an earlier time to a new location, from which an ordinary recovery can proceed.

pgBackRest's --repo-target-time is no alternative. In 2.55.1, it fails once a directory has 1,000 versions, and because it hides later
history files, the recovered cluster can reuse a timeline of the same repository.
"""

from __future__ import annotations

import json
import os
import pwd
import shutil
from collections.abc import Mapping
from typing import Any

from ...errors import OperationError
from ...formatting import format_count, format_size
from ...host.files.content import create_directories
from ...host.files.privileges import chown_tree
from ...host.progress.progress_file import ProgressFile
from ..scheduling.context import BackupContext
from ..storage import manifest, object_lock, offsite, store
from . import snapshots

# In the new location. It has the `source` and the `time` of the copy, and whether that `is_complete`.
ORIGIN_FILE = "holdfast-origin.json"
# In the order of their uploads, because the planner of a restore compares the times at which timelines were archived.
_IN_ORDER = ("--use-server-modtime", "--check-first", "--order-by=modtime", "--size-only", "--transfers=16")
_EXCLUDED = tuple(f"--exclude=/{name}" for name in (ORIGIN_FILE, offsite.OWNER_FILE, object_lock.TEST_OBJECT))
_CHECK_TIME = "Check restore_repository_time, and the previous path or prefix in restore_repository_paths"
Entry = Mapping[str, Any]


def copy_destinations(options: Entry, time: str, previous: Mapping[str, str], *, check_mode: bool) -> list[str]:
    """Fill a host's destinations with their earlier state, and return what was copied. Raises OperationError, OSError.

    options are those of the `destinations` query, with the host's backup_dir and the `names` of all destinations. time is in ISO 8601
    format. previous maps names to the paths or prefixes that they had, or to "" to start empty.
    All destinations are checked before any is written to.
    """
    if unknown := set(previous) - set(options["names"]):
        problem = f"restore_repository_paths has the unknown name {', '.join(sorted(unknown))}"
        raise OperationError(problem, f"Choose from {', '.join(options['names'])}")
    context = BackupContext({"cluster": options["cluster"]})
    entries = [offsite.convert_repository(entry) for entry in options["repositories"] if entry["own"]]
    copies = []
    for entry in (*entries, *options["offsite"]):
        target = offsite.RcloneLocation(context, entry)
        source = _find_source(context, entry, time, previous.get(entry["name"]))
        origin = {"source": source.location if source else "", "time": time}
        if source and source.location == target.location:
            raise OperationError(
                f"{target.name} still has the location {target.location}, but the recovered cluster must write to a new one",
                "Change its path or prefix in the inventory. Set restore_repository_paths if the previous one was not the default",
            )
        if source and not _is_copied(target, origin):
            _require_usable_source(source, entry, options["cluster"], time)
            copies.append((source, target, origin))
        elif not source:
            _require_no_backups(target, options["cluster"])
    labels = store.list_backup_labels(options["backup_dir"], "valkey") if copies else []
    if labels and manifest.parse_timestamp(max(labels).partition("-")[0]) > manifest.parse_timestamp(time):
        problem = f"{options['backup_dir']}/valkey has backups that are newer than restore_repository_time"
        raise OperationError(problem, "Move them elsewhere")
    measured = [_measure_source(source, time) for source, _target, _origin in copies]
    for source, target, origin in () if check_mode else copies:
        _copy_files(source, target, origin)
    return [
        f"{files} of {source.location} as of {time} to {target.location}"
        for (source, target, _origin), (files, _size) in zip(copies, measured, strict=True)
    ]


def stage_repository(entry: Entry, time: str, directory: str, *, check_mode: bool) -> list[str]:
    """Download a repository, as of a time unless that is empty, for a clone. Returns what was copied. Raises OperationError, OSError."""
    context = BackupContext({"cluster": entry["cluster_name"]})
    source = offsite.RcloneLocation(
        context, {**offsite.convert_repository({**entry, "name": "clone_source"}), "version_at": time}
    )
    target = offsite.RcloneLocation(context, {"name": "clone_source", "type": "local", "prefix": directory})
    origin = {"source": source.location, "time": time}
    found = _read_origin(target)
    if found.pop("is_complete", False) and found == origin and time:
        _give_to_postgres(directory)
        return []
    files, size = _measure_source(source, time)
    if not check_mode:
        if found != origin and os.path.exists(directory):
            shutil.rmtree(directory)
        create_directories(directory, 0o700)
        present = json.loads(target.run_rclone("size", "--json", target.base))["bytes"]
        if (free := shutil.disk_usage(directory).free) < size - present:
            raise OperationError(f"{directory} has {format_size(free)} free, but the clone needs a copy of {files}")
        _copy_files(source, target, origin)
    return [f"{files} of {source.location}{time and f' as of {time}'} to {directory}"]


def _find_source(
    context: BackupContext, entry: Entry, time: str, previous: str | None
) -> offsite.RcloneLocation | None:
    """Return the earlier state of a destination, or None if it has none."""
    if previous == "":
        return None
    if entry["type"] == "s3":
        changes = {"prefix": previous or context.cluster, "version_at": time}
        return offsite.RcloneLocation(context, {**entry, **changes})
    if entry["type"] == "local":
        found = snapshots.list_snapshots(previous or entry.get("snapshot_path", ""))
        if earlier := [path for moment, path in found.items() if moment <= manifest.parse_timestamp(time)]:
            return offsite.RcloneLocation(context, {**entry, "prefix": earlier[-1]})
        if found or previous:
            raise OperationError(
                f"Repository {entry['name']} has no snapshot from before {time}", "Choose a later time"
            )
    return None


def _require_usable_source(source: offsite.RcloneLocation, entry: Entry, cluster: str, time: str) -> None:
    """A bucket without versioning lists only the files that have not been written since."""
    is_repository = "own" in entry
    remedy = f"{_CHECK_TIME}. To recover without {source.name}, set its path there to an empty string"
    try:
        names = [one["Name"] for one in source.list_directory(source.base + f"/backup/{cluster}" * is_repository)]
    except OperationError as error:
        raise OperationError(str(error), remedy) from error
    if not names or (is_repository and "backup.info" not in names):
        raise OperationError(f"{source.location} had no backups at {time}, or keeps no versions", remedy)


def _read_origin(target: offsite.RcloneLocation) -> dict[str, Any]:
    return json.loads(target.read_file(ORIGIN_FILE) or "{}")


def _is_copied(target: offsite.RcloneLocation, origin: Mapping[str, str]) -> bool:
    """Return whether an earlier run has finished the copy. Raises OperationError if the location has any other content."""
    found = _read_origin(target)
    is_complete = bool(found.pop("is_complete", False))
    if found != origin and set(offsite.list_names_under_prefix(target)) - {object_lock.TEST_OBJECT}:
        content = f"has a copy of {found['source']} as of {found['time']}" if found else "is not empty"
        raise OperationError(f"{target.location} {content}", f"Give {target.name} an unused path or prefix")
    return is_complete


def _require_no_backups(target: offsite.RcloneLocation, cluster: str) -> None:
    """The recovery would prefer its newer backups to the copies. A stanza that has none yet was created by an interrupted recovery."""
    paths = (f"backup/{cluster}", "valkey")
    if any(
        entry["IsDir"] and entry["Name"][:1].isdigit()
        for path in paths
        for entry in target.list_directory(f"{target.base}/{path}")
    ):
        raise OperationError(
            f"{target.location} has backups, but no earlier versions of them",
            f"Give {target.name} an unused path or prefix",
        )


def _measure_source(source: offsite.RcloneLocation, time: str) -> tuple[str, int]:
    """Return a description of the files and their size in bytes. Raises OperationError if there are none."""
    found = json.loads(source.run_rclone("size", "--json", *_EXCLUDED, f"{source.base}/"))
    if not found["count"]:
        raise OperationError(
            f"{source.location} had no files {f'at {time}' if time else 'yet'}", "Check the path and the time"
        )
    return f"{format_count(found['count'], 'file')} ({format_size(found['bytes'])})", found["bytes"]


def _copy_files(source: offsite.RcloneLocation, target: offsite.RcloneLocation, origin: Mapping[str, str]) -> None:
    target.write_file(ORIGIN_FILE, json.dumps({**origin, "is_complete": False}))
    with ProgressFile(f"Copying {source.location} to {target.location}"):
        # Without its info files, an incomplete copy cannot be mistaken for a repository.
        for options in (["--exclude=*.info*"], []):
            target.copy_from(source, *_IN_ORDER, *_EXCLUDED, *options)
    if target.is_local:
        os.sync()
        _give_to_postgres(target.location)
    target.write_file(ORIGIN_FILE, json.dumps({**origin, "is_complete": True}))


def _give_to_postgres(directory: str) -> None:
    """Before PostgreSQL is installed, a repository is read with the privileges of its owner."""
    accounts = {account.pw_name: account for account in pwd.getpwall()}
    account = accounts.get("postgres") or accounts["nobody"]
    chown_tree(directory, account.pw_uid, account.pw_gid)
