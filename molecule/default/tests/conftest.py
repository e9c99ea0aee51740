# SPDX-License-Identifier: Apache-2.0
"""Fixtures of Molecule's verifier, which inspects the lab that Molecule has converged."""

from __future__ import annotations

import pytest
from support.lab import Lab
from support.plugin import LAB_NAME
from testinfra.host import Host


@pytest.fixture(scope="session")
def lab() -> Lab:
    """The running lab that HOLDFAST_LAB names."""
    return Lab.load()


@pytest.fixture(autouse=True)
def _save_journals_on_failure(request: pytest.FixtureRequest, lab: Lab) -> None:
    request.node.stash[LAB_NAME] = lab.name


@pytest.fixture(params=["node1", "node2", "node3"])
def node(request: pytest.FixtureRequest) -> str:
    """The name of each host."""
    return str(request.param)


@pytest.fixture
def host(lab: Lab, node: str) -> Host:
    """A shell on each host."""
    return lab.hosts[node]
