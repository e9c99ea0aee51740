# SPDX-License-Identifier: Apache-2.0
"""The reserved huge pages are enough for the shared memory that PostgreSQL itself computes."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model import tuning
from support.servers.postgresql_releases import create_wrappers


@pytest.fixture
def public_directory() -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as name:
        shutil.chown(name, "postgres")
        yield Path(name)


@pytest.mark.skipif(os.geteuid() != 0, reason="runs the server as postgres")
@pytest.mark.parametrize(("suite", "version"), [("bookworm", 15), ("trixie", 17)])
def test_reservation_covers_the_shared_memory(suite: str, version: int, public_directory: Path) -> None:
    bin_dir, data = create_wrappers(suite, version, public_directory), public_directory / "data"

    def run(program: str, *arguments: str) -> str:
        return subprocess.check_output([bin_dir / program, "-D", data, *arguments], user="postgres", cwd="/", text=True)

    run("initdb", "--no-sync", "--no-locale")
    for size, connections in ((8192, 100), (8192, 3000), (65536, 500), (1 << 19, 3000)):
        settings = (f"--shared_buffers={size}MB", f"--max_connections={connections}")
        needed = int(run("postgres", "-C", "shared_memory_size", *settings))
        assert needed <= tuning.count_huge_pages(size) * tuning.HUGE_PAGE_MIB <= needed * 1.05
