# SPDX-License-Identifier: Apache-2.0
"""A real PostgreSQL on loopback, and the stores that the real libraries wrote."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from support.servers.event_stores import Server, Store, run_server


@pytest.fixture(scope="session")
def server() -> Iterator[Server]:
    with run_server() as running:
        yield running


@pytest.fixture
def store(server: Server, tmp_path: Path) -> Store:
    """Exports and imports without a module around them."""
    return Store(server, tmp_path)
