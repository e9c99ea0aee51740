# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What an action takes, read from the documentation of the module of its name, so that it stands once."""

from __future__ import annotations

from typing import Any

from ansible.module_utils.common.yaml import yaml_load

_KEYS = ("type", "elements", "choices", "default", "required")


def documented(documentation: str) -> dict[str, dict[str, Any]]:
    """Return the argument spec of a module's DOCUMENTATION; what stands inside an option is left to the action."""
    options = yaml_load(documentation)["options"]
    return {name: {key: option[key] for key in _KEYS if key in option} for name, option in options.items()}
