# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Load the newest Valkey backup into an isolated local server and verify it against its manifest."""

from __future__ import annotations

import contextlib
import os
import shutil
import time
from typing import Any

from ...errors import OperationError
from ...formatting import shorten_error
from ...valkey import key_reader
from ...valkey.connection import ConnectionOptions, ValkeyError
from ..scheduling.context import BackupContext
from ..scheduling.jobs import BackupJob
from ..storage import clock, offsite, store
from ..storage import manifest as manifests
from ..storage.verification import DrillCheck
from ..valkey import backup_planning, restore_planning
from ..valkey.restore_planning import BackupShard
from ..valkey.temporary_server import TemporaryServer
from .drill_job import DrillResult


def run_drill(context: BackupContext, _job: BackupJob) -> list[DrillResult]:
    """Verify the newest backup, even if damaged, on this host and in each off-site target. Raises OperationError if this host has none."""
    known = store.list_backup_labels(context.backup_dir, backup_planning.ENGINE)
    if not known:
        raise OperationError(f"{context.backup_dir} contains no Valkey backups")
    names = context.require_config_section("valkey").get("offsite", ())
    copies = [_verify_offsite_copy(context, target) for target in offsite.load_targets(context) if target.name in names]
    return [
        _load_and_verify_backup(
            store.inspect_backup(context.backup_dir, backup_planning.ENGINE, known[-1], deep=True), "local"
        ),
        *copies,
    ]


def _verify_offsite_copy(context: BackupContext, target: offsite.OffsiteTarget) -> DrillResult:
    """Download and load a target's newest copy, as a disaster recovery would."""
    directory, label, started = os.path.join(context.backup_dir, "scratch", "offsite"), "", time.monotonic()
    # An interrupted drill may have left its download behind.
    shutil.rmtree(directory, ignore_errors=True)
    try:
        label = max((copy.label for copy in target.list_backups(backup_planning.ENGINE)), default="")
        if not label:
            raise OperationError("The target contains no Valkey backups", "Run backup.yml and check the upload job")
        target.download_backup(backup_planning.ENGINE, label, directory)
        return _load_and_verify_backup(
            store.inspect_backup(directory, backup_planning.ENGINE, label), target.name, time.monotonic() - started
        )
    except OperationError as error:
        failure = DrillCheck(f"download from {target.name}", False, shorten_error(error))
        return DrillResult(backup_planning.ENGINE, label, target.name, (failure,), None, None)
    finally:
        shutil.rmtree(directory, ignore_errors=True)


def _load_and_verify_backup(backup: store.StoredBackup, repository: str, rto: float = 0.0) -> DrillResult:
    """Load every shard of a backup. rto is the number of seconds that its download took."""
    begin = clock.get_utc_time().timestamp()
    if backup.problems or backup.manifest is None:
        failure = DrillCheck("files", False, "; ".join(backup.problems))
        return DrillResult(backup_planning.ENGINE, backup.label, repository, (failure,), None, None)
    checks = [DrillCheck("files", True, f"{len(backup.manifest.files)} files match their SHA-256 checksums")]
    rpo = begin - manifests.parse_timestamp(backup.manifest.position["moment"])
    try:
        for shard in restore_planning.parse_shards(backup.manifest):
            start = time.monotonic()
            source = TemporaryServer(backup.path, shard, backup.manifest.kind, ConnectionOptions())
            try:
                with contextlib.closing(source.connect()) as client:
                    source.wait_until_data_loaded(client, None)
                    rto += time.monotonic() - start
                    checks += _verify_shard(source, client, shard, backup.manifest.kind)
            finally:
                source.stop()
    except (OperationError, ValkeyError) as error:
        checks.append(DrillCheck("load", False, shorten_error(error)))
        return DrillResult(backup_planning.ENGINE, backup.label, repository, tuple(checks), None, rpo)
    return DrillResult(backup_planning.ENGINE, backup.label, repository, tuple(checks), rto, rpo)


def _verify_shard(source: TemporaryServer, client: Any, shard: BackupShard, kind: str) -> list[DrillCheck]:
    """Compare a shard's key count and sampled keys with the manifest."""
    keys, expired, keyspace = source.count_loaded_keys(client)
    total = keys + expired
    ok = shard.has_expected_key_count(kind, total, keyspace)
    checks = [DrillCheck(f"{shard.name} keys", ok, f"{total} of {shard.keys}")]
    now = clock.get_utc_time().timestamp() * 1000
    unexpired = {
        (sample.database, sample.key.encode("utf-8", "surrogateescape")): sample
        for sample in shard.samples
        if sample.expires < 0 or sample.expires > now + 60_000
    }
    actual = {
        (database, key): value
        for database in sorted({database for database, _key in unexpired})
        for key, value in key_reader.read_key_digests(
            client, [key for at, key in unexpired if at == database], database
        ).items()
    }
    mismatches = [
        repr(key[1]) for key, sample in unexpired.items() if actual.get(key) != (sample.sha256, sample.expires)
    ]
    detail = f"{len(unexpired) - len(mismatches)} of {len(unexpired)} sampled keys match"
    return [
        *checks,
        DrillCheck(
            f"{shard.name} samples", not mismatches, detail + (f"; {mismatches[0]} differs" if mismatches else "")
        ),
    ]
