# SPDX-License-Identifier: Apache-2.0
"""Ports come from the inventory: a task that leaves one to a module's default works only on hosts with the usual ports."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from support.operation_simulator import create_simulation

ROOT = Path(__file__).resolve().parents[2]
COPY = "_postgresql_upgrade_copy"
SQL_TASK = re.compile(
    r"holdfast\.persistence\.(?:_postgresql_query|postgresql_(?:objects|passwords|session_defaults)):"
)
LOGINS = {
    str(path.relative_to(ROOT)): text
    for directory in ("roles", "playbooks")
    for path in sorted((ROOT / directory).rglob("*.yml"))
    if SQL_TASK.search(text := path.read_text())
}


def test_upgrade_target_is_queried_on_its_own_port():
    hosts = create_simulation("upgrade_postgresql")
    hosts.inventory = {"cluster_port_postgresql_copy": 15433}
    hosts.run(upgrade_method="logical")
    ports = {task.arguments["target_port"] for *_place, task in hosts.calls if task and task.module == COPY}
    assert ports == {15433}


@pytest.mark.parametrize("file", LOGINS)
def test_socket_login_specifies_the_port(file):
    text = LOGINS[file]
    assert len(SQL_TASK.findall(text)) <= text.count('login_port: "{{ cluster_plan.ports.postgresql }}"')
