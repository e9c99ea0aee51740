# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Run a step of an upgrade module. The `postgresql_upgrade` documentation fragment describes the shared options."""

from __future__ import annotations

import contextlib
import math
import os
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import asdict
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..errors import OperationError
from ..etcd.client import EtcdError
from ..host.files.lock import try_lock
from ..host.progress.progress_file import ProgressFile
from ..host.progress.stall import fail_if_stalled
from ..patroni.rest import PatroniError
from . import stages
from .host import UpgradeHost, UpgradePaths, find_existing_parent
from .server import PostgresServer

STALL_REMEDY = "Check the disks and the server's log, or increase upgrade_timeout. Then rerun the playbook"
# Each function receives the host and the module's options, and returns any additional result fields.
Steps = Mapping[str, Callable[[UpgradeHost, Mapping[str, Any]], "Mapping[str, Any] | None"]]
Planner = Callable[[PostgresServer, PostgresServer, Collection[str], int], Any]


def build_argument_spec(**options: Any) -> dict[str, Any]:
    """Merge the shared options with module-specific ones."""
    version = {
        "version": {"type": "int", "required": True},
        "data_dir": {"type": "path", "required": True},
        "bin_dir": {"type": "path", "required": True},
    }
    return {
        "old": {"type": "dict", "options": version},
        "new": {"type": "dict", "options": version},
        "wal_dir": {"type": "path", "default": ""},
        "user": {"type": "str", "default": "postgres"},
        "socket_dir": {"type": "path", "default": "/var/run/postgresql"},
        "port": {"type": "int", "default": 5432},
        "directory": {"type": "path", "default": "/var/lib/holdfast/upgrade"},
        "config_file": {"type": "path", "default": "/etc/patroni/config.yml"},
        "unit": {"type": "str", "default": "patroni.service"},
        "lead": {"type": "bool", "default": False},
        "plan": {"type": "dict", "default": {}},
        "accept": {"type": "list", "elements": "str", "default": []},
        "replica": {"type": "str", "default": "none", "choices": ["none", "streaming", "synchronous"]},
        "jobs": {"type": "int", "default": 0},
        "stall_timeout": {"type": "int", "default": 3600},
        **options,
    }


def run_upgrade_step(module: AnsibleModule, steps: Steps) -> None:
    """Run the requested step and exit with the host's `state`. Only `plan` also runs in check mode or if nothing is pending."""
    params, name = module.params, module.params["step"]
    wal_dir = os.path.normpath(params["wal_dir"]) if params["wal_dir"] else ""
    paths = UpgradePaths(params["directory"], wal_dir, params["config_file"])
    try:
        if name == "inspect":
            result = {"changed": False, "state": paths.read_state()}
        else:
            with lock_directory(find_existing_parent(paths.directory)):
                host = _load_host(paths, params)
                result = {"changed": name != "plan" and stages.is_step_pending(name, host.state)}
                if name == "plan" or (result["changed"] and not module.check_mode):
                    directories = [host.old.data_dir, host.new.data_dir]
                    with fail_if_stalled(params["stall_timeout"], "The step", STALL_REMEDY, directories):
                        result.update(steps[name](host, params) or {})
                result["state"] = host.state
        module.exit_json(**result)
    except (OperationError, OSError, EtcdError, PatroniError) as error:
        module.fail_json(msg=f"Upgrade step '{name}' failed: {str(error).rstrip('.')}.")


def report_plan(host: UpgradeHost, params: Mapping[str, Any], planner: Planner, copy_bytes: int = 0) -> dict[str, Any]:
    """Return the `problems` and, on the primary, the `plan`. See find_blockers() for copy_bytes. Raises OperationError, OSError."""
    problems, plan = host.find_blockers(copy_bytes), {}
    if params["lead"] and os.path.exists(os.path.join(host.new.bin_dir, "initdb")):
        plan = asdict(planner(host.old, host.new, params["accept"], host.jobs))
    return {"problems": [*problems, *plan.pop("problems", ())], "plan": plan}


def _load_host(paths: UpgradePaths, params: Mapping[str, Any]) -> UpgradeHost:
    """Return the host. Raises OSError or OperationError, for example if another upgrade is in progress."""
    if not (params["old"] and params["new"]):
        raise OperationError(f"The 'old' and 'new' options are required for step={params['step']}")
    access = {name: params[name] for name in ("user", "socket_dir", "port")}
    old, new = PostgresServer(**params["old"], **access), PostgresServer(**params["new"], **access)
    host = UpgradeHost(paths, old, new, params["unit"], params["jobs"] or os.cpu_count() or 1)
    stages.require_same_versions(host.state, str(old.version), str(new.version))
    return host


@contextlib.contextmanager
def lock_directory(directory: str) -> Iterator[None]:
    """Lock the directory, waiting for any step from an interrupted run. Process exit releases the lock. Raises OSError."""
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        if not try_lock(descriptor, 0):
            with ProgressFile("Waiting for the step that an earlier run started. To stop it, run cancel.yml"):
                # That step has its own timeout.
                try_lock(descriptor, math.inf)
        yield
    finally:
        os.close(descriptor)
