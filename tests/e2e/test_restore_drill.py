# SPDX-License-Identifier: Apache-2.0
"""restore_drill.yml verifies the newest backups by restoring them, and a corrupt backup fails the drill, the check and a metric."""

from __future__ import annotations

import re
from typing import Any

import pytest
from support import APT_INSTALL, backups
from support.backups import DIRECTORY, REPOSITORY
from support.lab import Lab
from support.servers import valkey_load
from support.snapshots import POSTGRESQL

METRICS = "/var/lib/prometheus/node-exporter/holdfast_backup.prom"
FLIP_A_BIT = """
import sys
data = bytearray(open(sys.argv[1], "rb").read())
data[len(data) // 2] ^= 1
open(sys.argv[1], "wb").write(data)
"""


def back_up(lab: Lab, engine: str) -> str:
    """Take a full backup of one engine and return its label."""
    (job,) = backups.run(lab, "now", "--engines", engine, "--type", "full")["made"].values()
    (label,) = job["labels"][engine]
    return str(label)


@pytest.mark.e2e("restore_drill", seconds=15)
@pytest.mark.nondestructive
@pytest.mark.usefixtures("temporary_keys")
def test_drill_restores_the_newest_backups(lab: Lab) -> None:
    valkey_load.fill(7001, 2000, 5, lab.valkey_login)
    newest = {engine: back_up(lab, engine) for engine in ("postgresql", "valkey")}
    lab.play("restore_drill")
    verified = {entry["engine"]: entry["proved"] for entry in backups.run(lab, "catalog")["summary"]}
    assert {engine: verified[engine]["label"] for engine in newest} == newest
    assert "pg_amcheck" in lab.backup.check_output(f"cat {DIRECTORY}/proofs/postgresql/{newest['postgresql']}.json")
    assert "samples" in lab.backup.check_output(f"cat {DIRECTORY}/proofs/valkey/{newest['valkey']}.json")
    assert lab.backup.run("ls -d /run/holdfast/backup/valkey-*").rc != 0
    assert lab.backup.run(f"ls -d {DIRECTORY}/drill/*").rc != 0


@pytest.mark.parametrize(
    ("engine", "files", "message"),
    [
        pytest.param("valkey", DIRECTORY + "/valkey/{label}/*.rdb", "SHA-256", id="valkey"),
        # Depending on where the bit is, pgBackRest reports a checksum or a decompression error.
        pytest.param(
            "postgresql",
            REPOSITORY + "/backup/*/{label}/bundle/*",
            "does not match expected checksum|Data corruption detected",
            id="postgresql",
        ),
    ],
)
@pytest.mark.shared
def test_corrupt_backup_is_reported(lab: Lab, engine: str, files: str, message: str) -> None:
    metric = f'holdfast_backup_drill_failed{{engine="{engine}"}}'
    label = back_up(lab, engine)
    largest = lab.backup.check_output(f"ls -Sd {files.format(label=label)} | head -1")
    lab.backup.check_output("python3 -c %s %s", FLIP_A_BIT, largest)
    assert re.search(message, lab.play("restore_drill", expect="failure", restore_drill_engines=[engine]).stdout)
    assert label in lab.play("check", expect="failure").stdout
    assert f"{metric} 1" in lab.backup.file(METRICS).content_string
    back_up(lab, engine)
    lab.play("restore_drill", restore_drill_engines=[engine])
    assert f"{metric} 0" in lab.backup.file(METRICS).content_string


@pytest.mark.snapshot(POSTGRESQL)
def test_extension_that_the_backup_host_lacks_fails_the_drill(lab: Lab) -> None:
    install = f"{APT_INSTALL} postgresql-17-pgvector"
    restore: dict[str, Any] = {"restore_database": "orderdb", "restore_into": "copy", "restore_source": "physical"}
    for host in lab.hosts.values():
        host.check_output(install)
    lab.sql("CREATE EXTENSION vector; CREATE TABLE embeddings AS SELECT '[1,2]'::vector AS value", "orderdb")
    back_up(lab, "postgresql")
    assert (
        "extension vector" in lab.play("restore_drill", expect="failure", restore_drill_engines=["postgresql"]).stdout
    )
    assert "host_packages_extra" in lab.play("restore_logical", expect="failure", **restore).failures
    lab.backup.check_output(install)
    lab.play("restore_drill", restore_drill_engines=["postgresql"])
    lab.play("restore_logical", **restore)
    assert lab.sql("SELECT value FROM embeddings", "copy") == "[1,2]"
