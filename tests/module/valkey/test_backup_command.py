# SPDX-License-Identifier: Apache-2.0
"""The program of the backup host against a real cluster: its job, its drill, and what a broken backup does to all that tell of it."""

from __future__ import annotations

import json
import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.valkey.temporary_server import (
    list_leftover_server_dirs,
)
from support import playbook
from support.servers import valkey_load
from support.servers.run_module import ROOT, run_module
from support.servers.valkey_servers import PASSWORD, ValkeyServers

pytestmark = pytest.mark.test

KEYS = 2000


class BackupCommand:
    """holdfast-backup with a configuration of its own."""

    def __init__(self, servers: ValkeyServers, directory: Path) -> None:
        assert servers.certificates is not None
        self.backups = directory / "backups"
        self.metrics = directory / "metrics.prom"
        self._config = directory / "backup.json"
        # The drill's server is the one of PATH, as on a host.
        self._path = f"{servers.programs}:{os.environ['PATH']}"
        content = {
            "cluster": "test",
            "backup_dir": str(self.backups),
            "state_dir": str(directory / "state"),
            "metrics_file": str(self.metrics),
            "retention": {},
            "offsite": [],
            "limits": {"valkey": {"good": 3600, "proved": 3600}},
            "valkey": {
                "username": "admin",
                "password": PASSWORD,
                "ca_cert": str(servers.certificates.ca),
                "client_cert": str(servers.certificates.combined),
                "nodes": [{"address": "127.0.0.1", "port": port} for port in servers.ports],
            },
        }
        self._config.write_text(json.dumps(content))

    def __call__(self, *words: str) -> tuple[int, str]:
        """Run it; return its status and what it wrote."""
        command = [sys.executable, str(ROOT / "roles/backup/files/holdfast_backup.py"), "--config", str(self._config)]
        environment = {**os.environ, "PYTHONPATH": str(ROOT / ".link"), "PATH": self._path}
        done = subprocess.run(
            [*command, *words], env=environment, capture_output=True, text=True, timeout=180, check=False
        )
        return done.returncode, done.stdout or done.stderr

    def job(self, kind: str, **options: Any) -> tuple[int, str]:
        """Run a job that is not declared."""
        return self("run", f"{kind}-now", "--kind", kind, "--options", json.dumps(options))

    def valkey(self) -> dict[str, Any]:
        """Return the Valkey section of the backup catalog."""
        status, text = self("catalog")
        assert status == 0, text
        return next(entry for entry in json.loads(text)["summary"] if entry["engine"] == "valkey")


@pytest.fixture(scope="module")
def program(tmp_path_factory: pytest.TempPathFactory) -> Iterator[BackupCommand]:
    """Yield the backup command, configured for a populated cluster."""
    with ValkeyServers("8.1", 6, True, {"maxmemory": "0", "repl-diskless-sync-delay": "0"}) as servers:
        run_module("valkey_cluster", {"nodes": servers.nodes(), "replicas": 1, **servers.login})
        valkey_load.fill(servers.ports[0], KEYS, 5, servers.login)
        yield BackupCommand(servers, tmp_path_factory.mktemp("program"))


def read_drill_failed_metric(program: BackupCommand) -> str:
    """The metric of the last drill."""
    lines = program.metrics.read_text().splitlines()
    return next(line.split()[-1] for line in lines if line.startswith('holdfast_backup_drill_failed{engine="valkey"}'))


@pytest.mark.parametrize("kind", ["rdb", "aof"])
def test_drill_verifies_the_backup_created_by_the_job(program: BackupCommand, kind: str) -> None:
    status, text = program.job("valkey", type=kind)
    assert status == 0, text
    [label] = json.loads(text)["labels"]["valkey"]
    assert program.valkey()["good"]["label"] == label
    status, text = program.job("drill")
    assert status == 0, text
    proof = json.loads((program.backups / f"proofs/valkey/{label}.json").read_text())
    assert proof["verdict"] == "proved"
    assert proof["rto_seconds"] > 0
    assert proof["rpo_seconds"] > 0
    names = [check["name"] for check in proof["checks"]]
    assert names[0] == "files"
    assert len([name for name in names if name.endswith("samples")]) == 3
    assert program.valkey()["proved"]["label"] == label
    assert read_drill_failed_metric(program) == "0"
    assert list_leftover_server_dirs(str(program.backups / "valkey" / label)) == []


def test_drill_reports_the_end_of_a_long_server_log(
    program: BackupCommand, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert program.job("valkey")[0] == 0
    server, real = tmp_path / "valkey-server", shutil.which("valkey-server", path=program._path)
    log = f"{'A harmless warning. ' * 50}\nThe cause."
    server.write_text(f'#!/bin/sh\n[ "$1" = --version ] && exec {real} --version\necho "{log}"\nexit 1\n')
    server.chmod(0o755)
    monkeypatch.setattr(program, "_path", f"{tmp_path}:{program._path}")
    status, text = program.job("drill", engines=["valkey"])
    assert (status, "did not start" in text, "The cause." in text) == (1, True, True), text


def test_corrupt_backup_is_reported_by_drill_catalog_and_metric(program: BackupCommand) -> None:
    status, text = program.job("valkey")
    assert status == 0, text
    [label] = json.loads(text)["labels"]["valkey"]
    file = program.backups / "valkey" / label / "shard-00000.rdb"
    content = bytearray(file.read_bytes())
    content[300] ^= 1
    file.write_bytes(content)
    status, text = program.job("drill", engines=["valkey"])
    assert status == 1
    assert "shard-00000.rdb does not match its SHA-256 checksum" in text
    assert json.loads((program.backups / f"proofs/valkey/{label}.json").read_text())["verdict"] == "failed"
    assert read_drill_failed_metric(program) == "1"
    status, text = program("catalog")
    assert any(label in json.dumps(finding) for finding in json.loads(text)["findings"]), text


def test_nothing_is_verified_without_a_backup(program: BackupCommand, tmp_path: Path) -> None:
    config = json.loads(program._config.read_text())
    other = tmp_path / "other.json"
    other.write_text(json.dumps({**config, "backup_dir": str(tmp_path / "none")}))
    before, program._config = program._config, other
    try:
        status, text = program.job("drill", engines=["valkey"])
    finally:
        program._config = before
    assert status == 1
    assert "contains no Valkey backups" in text


@pytest.mark.e2e_full
@pytest.mark.parametrize(
    ("variables", "expected"),
    [
        ({"backup_engines": ["valkey"]}, ""),
        ({"backup_engines": ["postgresql", "valkey"]}, "PostgreSQL has no new physical backup"),
        ({"backup_engines": ["valkey"], "backup_upload": True}, "backup_upload requires"),
    ],
    ids=["complete", "no repository", "no off-site target"],
)
def test_playbook_fails_unless_everything_requested_was_done(
    program: BackupCommand, tmp_path: Path, variables: dict[str, Any], expected: str
) -> None:
    """The backup host cannot reach a disk repository, which is on the PostgreSQL hosts."""
    config = json.loads(program._config.read_text())
    config["pgbackrest"] = {"stanza": "test", "repositories": [{"number": 1, "name": "disk", "own": False}]}
    (tmp_path / "backup.json").write_text(json.dumps({**config, "metrics_file": ""}))
    command = [sys.executable, ROOT / "roles/backup/files/holdfast_backup.py", "--config", tmp_path / "backup.json"]
    (tmp_path / "holdfast-backup").write_text(f'#!/bin/sh\nexec {shlex.join(map(str, command))} "$@"\n')
    (tmp_path / "holdfast-backup").chmod(0o755)
    (tmp_path / "secrets").mkdir(mode=0o700)
    settings = {
        "ansible_connection": "local",
        "ansible_python_interpreter": sys.executable,
        "ansible_become": False,
        "cluster_name": "test",
        "cluster_address": "127.0.0.1",
        "cluster_secrets_dir": str(tmp_path / "secrets"),
        "pgbackrest_repositories": [{"name": "disk", "type": "disk"}],
    }
    members = {"hosts": {"node1": {}}}
    groups = {"postgresql": members, "valkey": members, "backup": {"hosts": {"backup1": {}}}}
    (tmp_path / "hosts.json").write_text(json.dumps({"all": {"vars": settings, "children": groups}}))
    environment = {"PATH": f"{tmp_path}:{program._path}", "PYTHONPATH": str(ROOT / ".link")}
    done = playbook.run(
        playbook.build_command([tmp_path / "hosts.json"], ROOT / "playbooks/backup.yml", [], variables),
        {**os.environ, **playbook.SETTINGS, **environment},
    )
    assert bool(done.returncode) == bool(expected), done.failures
    assert expected in done.failures
