# SPDX-License-Identifier: Apache-2.0
"""With rclone and a local directory as the bucket, only one cluster writes to a prefix, and only with the secret that fits."""

from __future__ import annotations

import importlib
import json
from collections.abc import Sequence
from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup import runner
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.scheduling import context as contexts
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.scheduling import jobs
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.scheduling.context import BackupContext
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.storage import offsite, store
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.storage.manifest import Manifest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError

UPLOAD, PRUNE = (
    jobs.parse_job({"name": kind, "kind": kind, "calendar": "daily", "options": {"engines": ["logical"]}})
    for kind in ("upload", "prune")
)
RETENTION = {"logical": {"daily": 1}}


@pytest.fixture(autouse=True)
def local_bucket(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr(offsite, "_build_s3_settings", lambda _declared: {"type": "local"})
    monkeypatch.setattr(contexts, "LOCKS", str(tmp_path / "locks"))


def host(root: Path, name: str, cluster: str = "lab", addresses: Sequence[str] = (), **secret: str) -> BackupContext:
    """Return a backup host with its own directories. All hosts have the same bucket and prefix."""
    target = {"name": "far", "type": "s3", "bucket": str(root / "bucket"), "prefix": "shared", "retention": RETENTION}
    config = {"cluster": cluster, "addresses": addresses or [f"{name}.example"], "retention": RETENTION}
    config |= {"repository_locations": ["s3.example/wal/lab"]}
    config |= {"backup_dir": str(root / name), "state_dir": str(root / name / "state")}
    return BackupContext({**config, "offsite": [{**target, **(secret or {"digest_key": "ours"})}]})


def dump(context: BackupContext, day: int) -> str:
    """Create a dump, and return its directory."""
    label, moment = f"202611{day:02}T020000Z-globals", f"2026-11-{day:02}T02:00:00Z"
    partial = store.create_partial_backup_dir(context.backup_dir, "logical", label)
    Path(partial, "globals.sql").write_text(context.backup_dir)
    manifest = Manifest(
        "logical", "globals", context.cluster, label, moment, moment, files=store.build_manifest_files(partial)
    )
    return store.finish_backup(partial, manifest)


def upload_without_claim(context: BackupContext, day: int) -> None:
    """Upload a new dump as release 0.3 did."""
    path = dump(context, day)
    offsite.load_targets(context)[0].upload_backup("logical", Path(path).name, path)


def contents(root: Path) -> dict[Path, bytes]:
    return {path: path.read_bytes() for path in (root / "bucket").rglob("*") if path.is_file()}


@pytest.mark.parametrize("cluster", ["lab", "staging"], ids=["copied inventory", "other name"])
def test_second_cluster_neither_uploads_nor_expires(tmp_path: Path, cluster: str) -> None:
    first, second = host(tmp_path, "first"), host(tmp_path, "second", cluster)
    dump(first, 1)
    offsite.run_upload_job(first, UPLOAD)
    before = contents(tmp_path)
    dump(second, 2)
    dump(second, 3)
    for run, job in ((offsite.run_upload_job, UPLOAD), (runner.prune_backups, PRUNE)):
        with pytest.raises(OperationError, match=r"used by another cluster, lab at first\.example"):
            run(second, job)
    assert contents(tmp_path) == before
    assert len(store.list_backup_labels(second.backup_dir, "logical")) == 1


@pytest.mark.e2e_full
@pytest.mark.parametrize(
    ("cluster", "password", "problem"),
    [("staging", "ours", "contains copies of cluster lab"), ("lab", "theirs", "different passphrase")],
)
def test_prefix_without_an_owner_file_stays_with_its_cluster(
    tmp_path: Path, cluster: str, password: str, problem: str
) -> None:
    first = host(tmp_path, "first", crypt_password="ours")
    upload_without_claim(first, 1)
    with pytest.raises(OperationError, match=problem):
        offsite.run_upload_job(host(tmp_path, "second", cluster, crypt_password=password), UPLOAD)
    assert offsite.claim_target_ownership(first, offsite.load_targets(first)[0])


def test_copied_inventory_does_not_claim_a_prefix_without_an_owner_file(tmp_path: Path) -> None:
    production, copy = host(tmp_path, "first"), host(tmp_path, "second")
    upload_without_claim(production, 1)
    # The same schedule produces the same label.
    dump(copy, 1)
    before = contents(tmp_path)
    with pytest.raises(OperationError, match=r"none of which is on this host.*claim --take-over"):
        offsite.run_upload_job(copy, UPLOAD)
    assert contents(tmp_path) == before
    assert offsite.require_target_ownership(production, offsite.load_targets(production)[0]) == {}
    assert offsite.claim_target_ownership(copy, offsite.load_targets(copy)[0], take_over=True)


def test_backups_of_another_cluster_neither_expire_nor_displace_ours(tmp_path: Path) -> None:
    ours, theirs = host(tmp_path, "disk"), host(tmp_path, "disk", "staging")
    for context, day in ((theirs, 1), (ours, 2), (theirs, 3)):
        upload_without_claim(context, day)
    assert runner.preview_prune(ours, PRUNE) == {"logical": []}


def test_ownership_survives_replacement_renumbering_and_recovery(tmp_path: Path) -> None:
    def claim(name: str, *addresses: str, cluster: str = "lab", take_over: bool = False) -> bool:
        context = host(tmp_path, name, cluster, addresses)
        return offsite.claim_target_ownership(context, offsite.load_targets(context)[0], take_over=take_over)

    assert claim("first", "db", "backup")
    assert not claim("first", "db", "backup")
    assert claim("replaced", "db", "new-backup")
    assert claim("replaced", "moved-db", "moved-backup")
    assert claim("recovered", "elsewhere", take_over=True)
    for arguments in ({"name": "replaced"}, {"name": "other", "cluster": "staging", "take_over": True}):
        with pytest.raises(OperationError, match="lab at elsewhere"):
            claim(**arguments)


@pytest.mark.parametrize("locations", [[], ["s3.example/copy/lab"]], ids=["local disk", "other bucket"])
def test_recovery_from_a_copy_of_the_repository_does_not_take_over(tmp_path: Path, locations: list[str]) -> None:
    production = host(tmp_path, "first")
    offsite.claim_target_ownership(production, offsite.load_targets(production)[0])
    rehearsal = BackupContext({**host(tmp_path, "second").config, "repository_locations": locations})
    with pytest.raises(OperationError, match=r"lab at first\.example"):
        offsite.claim_target_ownership(rehearsal, offsite.load_targets(rehearsal)[0], take_over=True)


def test_backup_directory_of_two_clusters_is_not_deleted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    destinations = importlib.import_module(offsite.__name__.replace("offsite", "destination_checks"))
    ours = host(tmp_path, "disk")
    monkeypatch.setattr(contexts, "CONFIG", str(tmp_path / "backup.json"))
    Path(contexts.CONFIG).write_text(json.dumps(ours.config))
    options = {"checks": ["deletion"], "cluster": "lab", "repositories": [], "offsite": []}
    dump(ours, 1)
    assert destinations.check_destinations(options) == []
    dump(host(tmp_path, "disk", "staging"), 2)
    assert "also contains backups of staging" in str(destinations.check_destinations(options))


@pytest.mark.parametrize("kind", ["crypt_password", pytest.param("digest_key", marks=pytest.mark.e2e_full)])
def test_controller_secret_is_checked_against_the_copies(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, kind: str
) -> None:
    destinations = importlib.import_module(offsite.__name__.replace("offsite", "destination_checks"))
    deployed = host(tmp_path, "first", **{kind: "ours"})
    monkeypatch.setattr(contexts, "CONFIG", str(tmp_path / "backup.json"))
    Path(contexts.CONFIG).write_text(json.dumps(deployed.config))

    def findings(check: str, secret: str) -> str:
        options = {"checks": [check], "cluster": "lab", "addresses": deployed.addresses, "repositories": []}
        entry = {**deployed.config["offsite"][0], kind: secret}
        return " ".join(map(str, destinations.check_destinations({**options, "offsite": [entry]})))

    # Nothing has been uploaded, so the secret may change.
    assert findings("passphrases", "other") == ""
    upload_without_claim(deployed, 1)
    assert findings("passphrases", "ours") == ""
    assert "does not open the backups" in findings("passphrases", "other")
