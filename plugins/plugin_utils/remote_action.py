# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The base class of actions that run modules on hosts."""

from __future__ import annotations

from ansible.plugins.action import ActionBase

from . import run_state
from .ansible_adapter.payload import enable_bytecode_cache


class RemoteAction(ActionBase):
    """An action whose modules use the bytecode cache if pipelining is enabled."""

    def _execute_module(self, *args, **kwargs):
        result = super()._execute_module(*args, **kwargs)
        if result.get("changed") or result.get("failed"):
            run_state.CHANGE_MARKER.touch()
        return result

    def _low_level_execute_command(self, cmd, *args, in_data=None, **kwargs):
        if isinstance(in_data, bytes):
            in_data = enable_bytecode_cache(in_data)
        return super()._low_level_execute_command(cmd, *args, in_data=in_data, **kwargs)
