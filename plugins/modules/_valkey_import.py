#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Import the keys of a running Redis or Valkey."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _valkey_import
short_description: Import the keys of a running Redis or Valkey
author: The holdfast.persistence authors (@holdfast)
description:
  - Performs an action of C(import_valkey.yml), and returns a C(summary) for the operator.
  - The keys are copied by a process that continues after the module has returned.
options:
  action: {description: The action., type: str, choices: [copy, cutover, rollback, cleanup], default: copy}
  source: {description: The URL of the source. Required for V(copy) and V(cutover)., type: str, default: ""}
  source_ca: {description: The PEM certificate of the source's CA. By default the system's CAs are used., type: str, default: ""}
  accept: {description: The obstacles to accept., type: list, elements: str, default: []}
  stall_timeout: {description: The seconds for which the source or the target may be unavailable., type: int, default: 600}
  directory: {description: The directory for the import's records., type: path, default: /var/lib/holdfast/import-valkey}
extends_documentation_fragment:
  - holdfast.persistence.valkey
  - holdfast.persistence.valkey.seeds
  - holdfast.persistence.valkey.sentinel
"""

EXAMPLES = r"""
# Private module.
"""

import contextlib
import math
import os
import shutil
from collections.abc import Mapping
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.backup.valkey.backup_run import query_topology
from ..module_utils.errors import OperationError
from ..module_utils.formatting import format_count, format_duration, format_size, list_unaccepted_obstacles
from ..module_utils.host.files.content import create_directories, replace_file
from ..module_utils.host.polling import wait_until
from ..module_utils.host.progress.progress_file import ProgressFile
from ..module_utils.valkey import connection
from ..module_utils.valkey.module_runner import run_valkey_module
from ..module_utils.valkey.node_options import parse_endpoints
from ..module_utils.valkey_import import planning, synchronizer, worker
from ..module_utils.valkey_import.keyspace import Keyspace, TopologyError
from ..module_utils.valkey_import.records import ImportFiles

ARGUMENTS: dict[str, Any] = {
    "action": {"type": "str", "choices": ["copy", "cutover", "rollback", "cleanup"], "default": "copy"},
    "source": {"type": "str", "default": "", "no_log": True},
    "source_ca": {"type": "str", "default": ""},
    "accept": {"type": "list", "elements": "str", "default": []},
    "stall_timeout": {"type": "int", "default": 600},
    "directory": {"type": "path", "default": "/var/lib/holdfast/import-valkey"},
    "nodes": {"type": "list", "elements": "str", "required": True},
    **connection.build_argument_spec(),
    **connection.SENTINEL_ARGUMENTS,
}


def connect_to_source(params: Mapping[str, Any]) -> Keyspace:
    """Connect to the source's primaries. Raises OperationError."""
    address = planning.parse_source_url(params["source"])
    options = connection.ConnectionOptions(
        address.username,
        address.password,
        address.tls,
        ca_data=params["source_ca"] or None,
        server_name=address.server_name,
        timeout=params["timeout"],
    )
    return Keyspace("source", address.endpoint, options)


def connect_to_target(params: Mapping[str, Any]) -> Keyspace:
    """Connect to the cluster's primaries. Raises OperationError, ValkeyError."""
    with connection.ClientPool(connection.parse_connection_options(params)) as clients:
        try:
            _view, seed = query_topology(clients, parse_endpoints(params["nodes"]))
        except OperationError as error:
            raise TopologyError(error.problem, error.remedy) from error
    return Keyspace("target", seed, clients.options)


def plan_import(params: Mapping[str, Any]) -> str:
    """Return a description of a new import. Raises OperationError with every obstacle, or ValkeyError."""
    with (
        contextlib.closing(connect_to_source(params)) as source,
        contextlib.closing(connect_to_target(params)) as target,
        ProgressFile("Examining keys", unit="keys", total=source.summary.key_count) as progress,
    ):
        # The cutover depends on this, so a missing permission must show now.
        source.count_writes()
        obstacles = synchronizer.find_obstacles(source, target, progress.publish)
    found = source.summary
    plan = (
        f"The source has {format_count(found.key_count, 'key')} ({format_size(found.key_bytes)}). Copying and verifying them"
        f" takes about {format_duration(math.ceil(found.estimated_seconds))}."
    )
    if problems := list_unaccepted_obstacles(obstacles, params["accept"]):
        raise OperationError(" ".join(["Nothing was changed.", *problems, plan]))
    return " ".join([plan, *(f"Accepted: {message.partition('. ')[0]}." for _name, message in obstacles)])


def describe_state(state: Mapping[str, Any]) -> str:
    """Return the summary of an import that has begun."""
    keys, pause = format_count(state.get("keys", 0), "key"), format_duration(math.ceil(state.get("pause", 0)))
    if state["phase"] == worker.DONE:
        return (
            f"Imported and verified {keys} from {state['source']}. The final pass took {pause}. Applications can now use this cluster."
            " When you no longer need a rollback, run the playbook with import_action=cleanup."
        )
    if state["phase"] == worker.COPYING:
        return f"The copy of {state['source']} is incomplete. {state['error']}".strip()
    changes = "Changes are copied as they happen"
    if state["phase"] == worker.COPIED:
        changes = f"Changes cannot be tracked, so the cutover compares every key again ({state['untracked']})"
    return (
        f"Copied {keys} from {state['source']}. {changes}. Stop the writers, then run the playbook with import_action=cutover."
        f" Its final pass takes about {pause}."
    )


def run_import(params: Mapping[str, Any], files: ImportFiles, check_mode: bool) -> dict[str, Any]:
    """Start the worker unless it is running, and wait for the copy or the cutover. Raises OperationError, ValkeyError, OSError."""
    source, state = str(planning.parse_source_url(params["source"]).endpoint), files.read_state()
    is_cutover, is_restart = params["action"] == "cutover", "recopy" in params["accept"]
    if state.get("source", source) != source and not is_restart:
        raise OperationError(
            f"Nothing was changed. import_source is {source}, but there is an import from {state['source']}",
            "If that is the same source with a new address, add recopy to import_accept. Otherwise, use import_action=cleanup first",
        )
    if state.get("phase") == worker.DONE and not is_restart:
        require_no_later_writes(params, state)
        return {"changed": False, "summary": describe_state(state)}
    plan = "" if state else plan_import(params)
    if check_mode:
        if state and (is_restart or not is_worker_running(files)):
            plan = "The import would continue with a pass over every key."
        return {"changed": bool(plan) or is_cutover, "summary": plan or describe_state(state)}
    create_directories(files.directory, 0o700)
    if state and is_restart:
        worker.stop_worker(files)
    with worker.try_worker_lock(files) as lock:
        if lock is None and is_cutover:
            replace_file(files.cutover_request, "", mode=0o600)
        elif lock is not None:
            start_worker(params, files, source, lock)
    wait_until(
        lambda: (
            not is_worker_running(files)
            or (
                not os.path.exists(files.cutover_request)
                and (is_cutover or files.read_state()["phase"] == worker.FOLLOWING)
            )
        ),
        math.inf,
        worker.POLL_SECONDS,
    )
    state = files.read_state()
    if state["phase"] != worker.DONE and (is_cutover or state["error"] or state["phase"] == worker.COPYING):
        with contextlib.suppress(FileNotFoundError):
            os.unlink(files.cutover_request)
        reason = (
            state["error"] or state["rejection"] or "The import process was stopped. Rerun the playbook to continue"
        )
        raise OperationError(f"The import is not complete. {reason.removesuffix('.')}.")
    return {"changed": is_cutover or lock is not None, "summary": f"{plan} {describe_state(state)}".strip()}


def require_no_later_writes(params: Mapping[str, Any], state: Mapping[str, Any]) -> None:
    """Raise OperationError if the source was written after the cutover, which can finish after its playbook was interrupted."""
    # Shutting the source down is the usual next step, and its restart resets the counters.
    with contextlib.suppress(TopologyError), contextlib.closing(connect_to_source(params)) as source:
        if any(count > state["writes"].get(name, 0) for name, count in source.count_writes().items()):
            raise OperationError(
                "Nothing was changed. The cutover has finished, but the source has received writes since then",
                "If applications do not use this cluster yet, add recopy to import_accept to continue the import",
            )


def start_worker(params: Mapping[str, Any], files: ImportFiles, source: str, lock: int) -> None:
    """Start the worker. Raises OperationError, OSError."""
    # The worker would retry a mistyped address until its timeout.
    connect_to_source(params).close()
    if params["action"] == "cutover":
        replace_file(files.cutover_request, "", mode=0o600)
    elif os.path.exists(files.cutover_request):
        # A cutover that was interrupted must not happen at some later time.
        os.unlink(files.cutover_request)
    files.save_state(source=source, phase=worker.COPYING, error="", rejection="", untracked="")
    request = worker.ImportRequest(
        lambda: connect_to_source(params),
        lambda: connect_to_target(params),
        files,
        params["accept"],
        params["stall_timeout"],
    )
    worker.start_worker(request, lock)


def is_worker_running(files: ImportFiles) -> bool:
    """Return whether the worker of an import that has begun is running. Raises OSError."""
    with worker.try_worker_lock(files) as lock:
        return lock is None


def end_import(params: Mapping[str, Any], files: ImportFiles, check_mode: bool) -> dict[str, Any]:
    """Stop the worker and delete the records, after deleting the keys for a rollback. Raises OperationError, ValkeyError, OSError."""
    state, is_rollback = files.read_state(), params["action"] == "rollback"
    if not state:
        if is_rollback:
            raise OperationError("Nothing was changed. There is no import to roll back")
        return {"changed": False, "summary": "There is no import to clean up."}
    if is_rollback and state["phase"] == worker.DONE and "writes" not in params["accept"]:
        raise OperationError(
            "Nothing was changed. Applications may have written to the imported keys since the cutover, and the source lacks those writes",
            "To delete the keys anyway, add writes to import_accept",
        )
    summary = f"The import from {state['source']} {'would be' if check_mode else 'is'} ended, and its keys"
    if not check_mode:
        worker.stop_worker(files)
        if is_rollback:
            with contextlib.closing(connect_to_target(params)) as target:
                synchronizer.undo_import(target, files)
        shutil.rmtree(files.directory)
    return {"changed": True, "summary": f"{summary} {'deleted' if is_rollback else 'kept'}."}


def run(module: AnsibleModule) -> dict[str, Any]:
    """Perform the action, and return the module result. Raises OperationError, ValkeyError."""
    perform = run_import if module.params["action"] in ("copy", "cutover") else end_import
    try:
        return perform(module.params, ImportFiles(module.params["directory"]), module.check_mode)
    except OSError as error:
        raise OperationError(str(error), "Fix the error, then rerun the playbook") from error


def main() -> None:
    """Run the module."""
    run_valkey_module(run, ARGUMENTS)


if __name__ == "__main__":
    main()
