# SPDX-License-Identifier: Apache-2.0
"""Fixtures of Molecule's verifier, which inspects the lab that Molecule has converged."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import replace

import pytest
from support.docker_session import open_host
from support.lab import Lab
from support.plugin import LAB_NAME
from testinfra.host import Host


@pytest.fixture(scope="session")
def lab() -> Iterator[Lab]:
    """The running lab that HOLDFAST_LAB names. No test here stops a container, so the shells can stay open."""
    lab = Lab.load()
    with ExitStack() as stack:
        hosts = {name: stack.enter_context(open_host(host.backend.name)) for name, host in lab.all_hosts.items()}
        yield replace(lab, all_hosts=hosts)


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
