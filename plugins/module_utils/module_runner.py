# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The entry point of the modules that return one result or fail with a message."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from ansible.module_utils.basic import AnsibleModule


def run_module(
    run: Callable[[AnsibleModule], Mapping[str, Any]],
    argument_spec: Mapping[str, Any],
    failures: Mapping[type[Any], str],
    **constraints: Any,
) -> None:
    """Validate the options and exit with the result of `run`, which must support check mode.

    failures: the message for each expected exception, as a format string with `error` and `params`. The first match is used.
    constraints: arguments for AnsibleModule, such as mutually_exclusive.
    """
    module = AnsibleModule(argument_spec=argument_spec, supports_check_mode=True, **constraints)
    try:
        module.exit_json(**run(module))
    except tuple(failures) as error:  # pylint: disable=catching-non-exception
        message = next(text for kind, text in failures.items() if isinstance(error, kind))
        module.fail_json(msg=message.format(error=error, params=module.params))
