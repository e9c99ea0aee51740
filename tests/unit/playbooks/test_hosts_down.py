# SPDX-License-Identifier: Apache-2.0
"""A playbook that docs/hosts_down.md allows to run while a host is down has no play that targets that host."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from ansible.inventory.manager import InventoryManager
from ansible.parsing.dataloader import DataLoader
from ansible.template import Templar, trust_as_template
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.cluster import select_backup_host

from .play_files import IMPORT_PLAYBOOK, PLAYBOOKS, ROOT, Play, load_entries

ROWS = re.findall(r"^\| `(\w+)\.yml` \| (\w+) \| (\w+) \|", (ROOT / "docs/hosts_down.md").read_text(), re.MULTILINE)


def list_active_plays(path: Path, templar: Templar) -> Iterator[Play]:
    """Yield the plays of a playbook and its imports, except those that are skipped because a host is down."""
    for entry in load_entries(path):
        condition = str(entry.get("when"))
        if IMPORT_PLAYBOOK not in entry:
            yield entry
        elif "__left_out" not in condition or templar.evaluate_conditional(trust_as_template(condition)):
            yield from list_active_plays(path.parent / entry[IMPORT_PLAYBOOK], templar)


@pytest.mark.parametrize(("host", "column"), [("node1", 1), ("node3", 1), ("backup1", 2)])
def test_no_play_targets_a_host_that_is_down(host: str, column: int) -> None:
    inventory = InventoryManager(DataLoader(), [str(ROOT / "inventories/converged/hosts.yml")])
    inventory.add_host(host, inventory.add_group("__left_out"))
    templar = Templar(DataLoader(), {"groups": inventory.get_groups_dict()})
    # The collection's filters are not loaded here.
    selected = select_backup_host(inventory.get_groups_dict(), [host])

    def resolve(pattern: str) -> str | list[str]:
        return selected if "._backup_host" in pattern else templar.template(trust_as_template(pattern))

    playbooks = [row[0] for row in ROWS if row[column] == "runs"]
    if host == "node1":
        # The table is for any other host, and the page names this exception.
        playbooks.remove("import_valkey")
    assert "site" in playbooks
    targeting = [
        f"{name}.yml: {play['name']}"
        for name in playbooks
        for play in list_active_plays(PLAYBOOKS / f"{name}.yml", templar)
        # Plays for all hosts validate the request, or write a report on the controller.
        if play["hosts"] != "all" and inventory.get_host(host) in inventory.get_hosts(resolve(play["hosts"]))
    ]
    assert targeting == []
