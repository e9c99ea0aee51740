# SPDX-License-Identifier: Apache-2.0
"""Run a playbook's checks in this process, against the lab's inventory and probe results that were recorded from its hosts.

`make record` records the probes again from the lab of `make lab`.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from unittest import mock

from ansible import context
from ansible.inventory.manager import InventoryManager
from ansible.parsing.dataloader import DataLoader
from ansible.playbook.play_context import PlayContext
from ansible.playbook.task import Task
from ansible.template import Templar
from ansible.utils.context_objects import CLIArgs
from ansible.utils.vars import load_extra_vars
from ansible.vars.hostvars import HostVars
from ansible.vars.manager import VariableManager
from ansible_collections.holdfast.persistence.plugins.action import _playbook_spec, _preflight
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model import variables

from support import INVENTORY, ROOT

RECORDING = ROOT / "tests/data/lab_probes.json"
# The probes contain the digests of these certificates. No key or password is recorded.
CERTIFICATES = ("tls/ca.crt", "tls/clients-ca.crt")


class RecordedRun:
    """A run of a playbook, as far as the controller decides it. Each check returns its error message, or an empty string."""

    def __init__(self, playbook: str, directory: Path, inventories: Sequence[Path], limit: str) -> None:
        recording = json.loads(RECORDING.read_text(encoding="utf-8"))
        self._playbook, self._loader = playbook, DataLoader()
        # The lab's other inventory script is left out, because it describes the environment of this process.
        with mock.patch.dict("os.environ", HOLDFAST_HOSTS="4"):
            self._inventory = InventoryManager(self._loader, [str(INVENTORY / "hosts"), *map(str, inventories)])
        for name, value in {"lab_name": "recorded", "lab_dir": directory, "lab_network": recording["network"]}.items():
            self._inventory.groups["all"].set_variable(name, str(value))
        self._manager = VariableManager(self._loader, self._inventory)
        self._hostvars = HostVars(self._inventory, self._manager, self._loader)
        self._hosts = [host.name for host in self._inventory.get_hosts(limit)]
        self._probes = {name: probe for name, probe in recording["probes"].items() if name in self._hosts}
        self._registered: dict[str, Any] = {}
        self.secrets = directory / "secrets"
        (self.secrets / "tls").mkdir(mode=0o700, parents=True)
        self.secrets.chmod(0o700)
        passwords = {name: f"Placeholder-of-{name}" for probe in self._probes.values() for name in probe["secrets"]}
        for name, content in {**passwords, **recording["certificates"]}.items():
            (self.secrets / name).write_text(content, encoding="utf-8")

    def check_specification(self) -> str:
        """Validate the command line against the playbook's specification, as the first task of every playbook does."""
        # Otherwise, the next fork of this process would try to load plugins for a worker.
        with mock.patch.object(_playbook_spec.preload, "request_plugin_preload"):
            result = self._run_action(_playbook_spec.ActionModule, playbook=self._playbook)
        self._registered["__options"] = result.get("options")
        return str(result["msg"]) if result.get("failed") else ""

    def check_preflight(self, **arguments: Any) -> str:
        """Run the preflight rules on the probes of the hosts within --limit. arguments are those of the action."""
        self._register_probes()
        result = self._run_action(_preflight.ActionModule, **arguments)
        return str(result["msg"]) if result.get("failed") else ""

    def _register_probes(self) -> None:
        for name, probe in self._probes.items():
            self._manager.set_nonpersistent_facts(name, {variables.PROBE: probe})

    def _get_variables(self) -> dict[str, Any]:
        return {
            **self._manager.get_vars(host=self._inventory.get_host(self._hosts[0])),
            **self._registered,
            "hostvars": self._hostvars,
            "ansible_play_hosts_all": self._hosts,
            "ansible_run_tags": list(context.CLIARGS["tags"]),
            "ansible_check_mode": context.CLIARGS["check"],
        }

    def _run_action(self, action: Any, **arguments: Any) -> dict[str, Any]:
        task = Task()
        task.args, task.async_val, task.check_mode = arguments, 0, context.CLIARGS["check"]
        # Ansible reads the temporary directory of the connection, which these actions never open.
        plugin = action(task, mock.Mock(), PlayContext(), self._loader, Templar(self._loader))
        return dict(plugin.run(task_vars=self._get_variables()))


@contextmanager
def start(
    playbook: str,
    directory: Path,
    /,
    *,
    inventories: Sequence[Path] = (),
    limit: str = "all",
    tags: Sequence[str] = (),
    check: bool = False,
    **extra_variables: Any,
) -> Iterator[RecordedRun]:
    """Provide a run with these command-line options. Its secrets directory is created in `directory`."""
    options = {
        "args": [f"holdfast.persistence.{playbook}"],
        "tags": list(tags) or ["all"],
        "check": check,
        "extra_vars": [json.dumps(extra_variables)],
    }
    # Ansible keeps the command line and the extra variables in globals.
    with (
        mock.patch.object(context, "CLIARGS", CLIArgs(options)),
        mock.patch.object(load_extra_vars, "extra_vars", None, create=True),
    ):
        yield RecordedRun(playbook, directory, inventories, limit)
