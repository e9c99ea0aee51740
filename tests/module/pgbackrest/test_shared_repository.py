# SPDX-License-Identifier: Apache-2.0
"""With real pgBackRest, a repository that is in use is not taken over, and a passphrase that cannot open it is noticed."""

from __future__ import annotations

import contextlib
import importlib
import json
import os
import shutil
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest import command_options, temporary_client
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.disaster_recovery import (
    preconditions,
    steps,
)
from support import plans
from support.operation_simulator import load_default_options
from support.servers.postgresql_releases import SUITES, create_wrappers, unpack
from support.servers.run_module import ModuleFailedError, finish, start

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="runs pgBackRest as postgres")
UTILS = "ansible_collections.holdfast.persistence.plugins.module_utils"
VERSIONS = {"bookworm": 15, "trixie": 17, "forky": 18}
ORIGINAL, PASSPHRASE = "198.18.0.11", "the passphrase of the repository"


@dataclass
class Repository:
    """A stanza named lab, and the data directory that it was created from."""

    entry: dict[str, Any]
    data: Path

    def run(self, arguments: Sequence[str]) -> str:
        """Run pgBackRest as the original primary does."""
        needs_data = {"archive-push", "stanza-create"} & set(arguments)
        own = [f"--pg1-path={self.data}", f"--lock-path={self.data}/lock"] if needs_data else []
        if "archive-push" in arguments:
            # The agent runs as postgres and owns its temporary directory.
            Path(arguments[-1]).parent.chmod(0o755)
        with temporary_client.open_pgbackrest_runner("lab", [self.entry]) as pgbackrest:
            return pgbackrest([*own, *arguments])

    def beat(self) -> None:
        """Write one heartbeat."""
        load("pgbackrest.heartbeat").write_heartbeat(self.run, "lab", [1], ORIGINAL)

    def age(self, seconds: int) -> None:
        """Backdate every file."""
        for path in Path(self.entry["path"]).rglob("*"):
            os.utime(path, (time.time() - seconds,) * 2)


def load(name: str) -> Any:
    return importlib.import_module(f"{UTILS}.{name}")


@pytest.fixture(scope="module", params=SUITES)
def server(request: pytest.FixtureRequest) -> Iterator[Path]:
    """A directory with a release's pgBackRest and an initialized data directory."""
    with tempfile.TemporaryDirectory() as name:
        root = Path(name)
        root.chmod(0o755)
        shutil.chown(root, "postgres")
        initdb = create_wrappers(request.param, VERSIONS[request.param], root) / "initdb"
        subprocess.run([initdb, "--no-sync", "--locale=C", root / "data"], user="postgres", cwd="/", check=True)
        (root / "pgbackrest").symlink_to(unpack(request.param, "pgbackrest") / "run/pgbackrest")
        yield root


@pytest.fixture
def repository(server: Path, monkeypatch: pytest.MonkeyPatch) -> Repository:
    monkeypatch.setenv("PATH", f"{server}:{os.environ['PATH']}")
    shutil.rmtree(server / "repository", ignore_errors=True)
    entry = {"name": "main", "number": 1, "type": "disk", "path": str(server / "repository"), "encrypt": True}
    found = Repository({**entry, "passphrase": PASSPHRASE}, server / "data")
    found.run(["--no-online", "stanza-create"])
    return found


@contextlib.contextmanager
def repeatedly(action: Callable[[], object]) -> Iterator[None]:
    """Run an action once, and then in the background until the block ends."""
    stopped = threading.Event()

    def repeat() -> None:
        while not stopped.wait(0.4):
            action()

    action()
    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()


def recovery_problems(repository: Repository, **given: Any) -> str:
    """Return what stops disaster_recovery.yml on bare hosts, with the options that the playbook passes."""
    plan = plans.plan(cluster_name="lab", **given)
    arguments = steps.build_restore_preview_args(plan, load_default_options("disaster_recovery"), [{}])
    preview = finish(start("_pgbackrest_restore", {**arguments, "sources": json.dumps([repository.entry])}))
    # Another repository is usable.
    return " ".join(preconditions.check_backups_restorable({"db1": preview, "backup1": {"summary": "Found a backup."}}))


def test_recovery_stops_for_an_idle_original_even_with_the_same_addresses(repository: Repository) -> None:
    with repeatedly(repository.beat):
        problems = recovery_problems(repository, cluster_address=ORIGINAL)
    assert f"its primary at {ORIGINAL} is writing" in problems
    assert "clone.yml" in problems


def test_recovery_stops_for_an_original_that_only_archives(repository: Repository) -> None:
    segment, numbers = repository.data / "pg_wal/000000010000000000000001", iter(range(2, 255))

    def archive() -> None:
        copy = shutil.copy(segment, f"{repository.data}/../0000000100000000000000{next(numbers):02X}")
        shutil.chown(copy, "postgres")
        repository.run(["--compress-type=lz4", "archive-push", copy])
        os.unlink(copy)

    with repeatedly(archive):
        assert "is still running" in recovery_problems(repository)


@pytest.mark.parametrize(
    ("age", "wait"), [(28, 1), (3600, 0), (-3600, 1)], ids=["just lost", "long lost", "clock ahead"]
)
def test_lost_cluster_delays_a_recovery_only_for_the_rest_of_the_silence(
    repository: Repository, monkeypatch: pytest.MonkeyPatch, age: int, wait: int
) -> None:
    heartbeat = load("pgbackrest.heartbeat")
    if age < 0:
        monkeypatch.setattr(heartbeat, "SILENCE_SECONDS", 1)
    repository.beat()
    repository.age(age)
    assert list(heartbeat.read_heartbeats(repository.run, "lab", 1)) == [ORIGINAL]
    started = time.monotonic()
    heartbeat.require_no_other_primary(repository.run, "lab", [1], [])
    assert wait / 2 <= time.monotonic() - started < 10


def test_promoted_standby_does_not_start_archiving_to_the_repository_of_a_running_site(
    repository: Repository, monkeypatch: pytest.MonkeyPatch
) -> None:
    options = plans.plan(cluster_name="lab")["patroni"]["restore_options"] | {"data_dir": str(repository.data)}
    hosts = [{"name": "db1", "state": {}, "system_identifier": 1}]
    with repeatedly(repository.beat):
        for name, value in command_options.build_repository_env_vars([repository.entry]).items():
            monkeypatch.setenv(name, value)
        with pytest.raises(ModuleFailedError, match="is still running"):
            finish(start("_pgbackrest_restore", {"settings": options, "step": "guard", "hosts": hosts}))


@pytest.mark.e2e_full
def test_pgbackrest_ignores_heartbeats(repository: Repository) -> None:
    before = repository.run(["--output=json", "info"])
    repository.beat()
    assert repository.run(["--output=json", "info"]) == before
    assert repository.run(["--log-level-console=warn", "verify"]).count("heartbeat") == 0


@pytest.fixture
def findings(repository: Repository, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., str]:
    """A function that runs one check on a host that is deployed with the right passphrase."""
    destinations = load("backup.storage.destination_checks")
    (tmp_path / "conf").write_text(f"tls-server-auth=peer=lab\nrepo1-cipher-pass={PASSPHRASE}\n")
    monkeypatch.setattr(destinations, "PGBACKREST_CONFIG", str(tmp_path / "conf"))

    def run(check: str, address: str = ORIGINAL, **changes: Any) -> str:
        options = {"checks": [check], "cluster": "lab", "addresses": [address], "offsite": []}
        return " ".join(
            map(str, destinations.check_destinations({**options, "repositories": [repository.entry | changes]}))
        )

    return run


def test_only_the_right_passphrase_is_accepted(findings: Callable[..., str]) -> None:
    assert findings("passphrases") == ""
    for change in ({"passphrase": "another passphrase"}, {"encrypt": False}):
        found = findings("passphrases", **change)
        assert "does not open the backups" in found
        assert PASSPHRASE not in found


def test_new_location_may_have_a_new_passphrase(findings: Callable[..., str]) -> None:
    assert findings("passphrases", path="/nonexistent", passphrase="another passphrase") == ""


def test_outage_blocks_only_a_change_of_passphrase(repository: Repository, findings: Callable[..., str]) -> None:
    Path(repository.entry["path"]).chmod(0)
    assert findings("passphrases") == findings("owners") == ""
    assert "cannot be verified" in findings("passphrases", passphrase="another passphrase")


@pytest.mark.e2e_full
def test_repository_of_a_running_cluster_is_neither_shared_nor_deleted(
    repository: Repository, findings: Callable[..., str]
) -> None:
    with repeatedly(repository.beat):
        assert findings("owners") == findings("deletion") == ""
        assert "is still running" in findings("owners", "198.18.1.11")
        assert "is still running" in findings("deletion", "198.18.1.11")
    Path(repository.entry["path"], "backup/orders").mkdir()
    assert "also contains backups of orders" in findings("deletion")
