# SPDX-License-Identifier: Apache-2.0
"""What a role makes of an inventory, by Ansible itself and without a host."""

from __future__ import annotations

import json
import subprocess
import sys
import tempfile
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from .role_files import ROOT, load, yaml_files

GROUPS = {
    "etcd": ["db1", "db2"],
    "postgresql": ["db1", "db2"],
    "balancer": ["db1", "db2"],
    "valkey": ["db1", "cache1"],
    "backup": ["backup1"],
    "application": ["shop1"],
    "standalone": ["old1"],
}
HOSTS = ["db1", "db2", "cache1", "backup1", "shop1", "old1"]
ADDRESSES = {host: f"192.0.2.{number}" for number, host in enumerate(HOSTS, 1)}


def play(
    role: str, task: Mapping[str, Any], host: str = "db1", **variables: object
) -> subprocess.CompletedProcess[str]:
    """Run a task on this machine as a host of the inventory, with the variables of a role and of the role cluster."""
    folders = [ROOT / "roles" / name / part for part in ("defaults", "vars") for name in ("cluster", role)]
    known = {name: value for path in yaml_files(*folders) for name, value in load(path).items()}
    known |= {"ansible_connection": "local", "ansible_python_interpreter": sys.executable}
    known |= {"cluster_addresses": ADDRESSES, "cluster_address": "{{ cluster_addresses[inventory_hostname] }}"}
    with tempfile.TemporaryDirectory() as folder:
        inventory, playbook = Path(folder, "hosts.json"), Path(folder, "play.json")
        inventory.write_text(json.dumps({name: {"hosts": dict.fromkeys(hosts)} for name, hosts in GROUPS.items()}))
        playbook.write_text(json.dumps([{"hosts": host, "vars": known | variables, "tasks": [task]}]))
        command = [Path(sys.executable).parent / "ansible-playbook", "--inventory", inventory, playbook]
        return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)


def render(role: str, template: str, host: str = "db1", **variables: object) -> str:
    """Return a template of a role as a host gets it."""
    with tempfile.TemporaryDirectory() as folder:
        result = Path(folder, "result")
        files = {"src": str(ROOT / "roles" / role / "templates" / template), "dest": str(result)}
        done = play(role, {"ansible.builtin.template": files}, host, **variables)
        assert done.returncode == 0, done.stdout + done.stderr
        return result.read_text(encoding="utf-8")
