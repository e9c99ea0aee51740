# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Read variables and command-line options that Ansible's plugin API does not expose."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ansible import context
from ansible.parsing.vault import VaultSecretsContext
from ansible.utils.vars import load_extra_vars


def get_untemplated_vars(hostvars: Any, host: str) -> Mapping[str, Any]:
    """Return a host's variables outside any play, without evaluating their templates."""
    variables: Mapping[str, Any] = hostvars.raw_get(host)
    return variables


def get_task_variables(task: Any, host: str) -> Mapping[str, Any]:
    """Return the variables that a task would have on another host, so that Ansible's own precedence applies."""
    manager = task.get_variable_manager()
    variables: Mapping[str, Any] = manager.get_vars(
        play=task.get_play(), host=manager._inventory.get_host(host), task=task
    )
    return variables


def get_extra_variables(loader: Any) -> dict[str, Any]:
    """Return the variables passed with --extra-vars."""
    return load_extra_vars(loader)


def get_cli_option_values(option: str) -> tuple[str, ...]:
    """Return the values of a command-line option: `tags`, `skip_tags`, or `args` for the playbooks."""
    return tuple(context.CLIARGS.get(option) or ())


def get_cli_login_options() -> tuple[str | None, str | None, bool]:
    """Return the values of --user, --private-key and --ask-become-pass."""
    options = context.CLIARGS
    return options.get("remote_user"), options.get("private_key_file"), bool(options.get("become_ask_pass"))


def list_vault_passwords() -> list[bytes]:
    """Return the passwords from all of the run's vault password sources."""
    current = VaultSecretsContext.current(optional=True)
    return [secret.bytes for _label, secret in current.secrets] if current else []
