# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Change the connection and the task of a running action plugin, or run another action from within it."""

from __future__ import annotations

import contextlib
import copy
import json
from collections.abc import Iterator
from typing import Any

from ansible.plugins.loader import action_loader, module_loader


def copy_action(action: Any) -> Any:
    """Return a copy of an action with separate connection state, so that it can run a module concurrently."""
    clone = copy.copy(action)
    vars(clone).pop("_compute_environment_string", None)
    clone._connection = copy.copy(action._connection)
    clone._connection._shell = copy.copy(action._connection._shell)
    clone._connection._shell.tmpdir = None
    clone._connection.become = copy.copy(action._connection.become)
    return clone


def override_task_module(action: Any, module: str, arguments: dict[str, Any]) -> None:
    """Make the `normal` action run another module, even in check mode. Retries and loops still see the original task."""
    action._task = copy.copy(action._task)
    action._task.action, action._task.args, action._task.check_mode = module, arguments, False


@contextlib.contextmanager
def prefix_module_command(action: Any, prefix: str) -> Iterator[None]:
    """Put shell words in front of the interpreter that runs an action's module, with or without pipelining."""
    compute = action._compute_environment_string
    # ActionBase._execute_module builds the command from these assignments, the interpreter and the module's path.
    action._compute_environment_string = lambda *arguments: f"{compute(*arguments)} {prefix}"
    try:
        yield
    finally:
        del action._compute_environment_string


def hide_module_output(action: Any) -> None:
    """Keep the connection plugin from printing module output with -vvv. The task result stays visible."""
    action._play_context.no_log = True


def format_no_log_json(document: Any) -> str | None:
    """Return a mapping or a list as the JSON text of a no_log option, or None if it is empty.

    ansible-core 2.22 masks the value of such an option in all later output, and `{}` or `[]` occurs in most of it
    (findings/ansible_no_log_masks_later_output.sh).
    """
    return json.dumps(document) if document else None


def run_action(
    caller: Any, module: str, arguments: dict[str, Any], task_vars: dict[str, Any], check_mode: bool
) -> dict[str, Any]:
    """Return the result of a module or an action, run with the connection and the keywords of the caller's task."""
    task = copy.copy(caller._task)
    task.action, task.args, task.check_mode = module, dict(arguments), check_mode
    # The same choice as in ansible/executor/task_executor.py.
    name = module_loader.find_plugin_with_context(module).action_plugin
    name = name or (module if action_loader.has_plugin(module) else "ansible.legacy.normal")
    action = action_loader.get(
        name, task, caller._connection, caller._play_context, caller._loader, caller._templar, None
    )
    try:
        return dict(action.run(task_vars=task_vars))
    finally:
        action.cleanup()
