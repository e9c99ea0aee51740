# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The entry point shared by the modules that connect to Valkey servers."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ansible.module_utils.basic import AnsibleModule, missing_required_lib

from ..errors import OperationError
from ..module_runner import run_module
from . import connection


def run_valkey_module(
    run: Callable[[AnsibleModule], dict[str, Any]], argument_spec: dict[str, Any], **constraints: Any
) -> None:
    """Exit with the result of run. Fail if the client library is missing, or if run raises OperationError or ValkeyError."""

    def check_and_run(module: AnsibleModule) -> dict[str, Any]:
        if connection.library is None:
            module.fail_json(msg=missing_required_lib("valkey or redis"), exception=connection.LIBRARY_ERROR)
        return run(module)

    run_module(
        check_and_run, argument_spec, {OperationError: "{error}", connection.ValkeyError: "{error}"}, **constraints
    )
