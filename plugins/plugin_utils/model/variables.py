# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Evaluate a host's inventory variables with Ansible's template engine."""

# pylint cannot follow the relative import of the exceptions' base class.
# pylint: disable=bad-exception-cause
from __future__ import annotations

import contextlib
import math
from functools import cached_property

from ansible.errors import AnsibleError
from ansible.module_utils.common.parameters import DEFAULT_TYPE_VALIDATORS
from ansible.template import Templar

from ...module_utils.errors import OperationError
from ..builtin_types import to_builtin
from ..secret_references import REFERENCE_KEY, has_secret_reference
from . import role_specs
from .schema import Document

# The variables in which the `cluster` role stores the host_probe result and the host's plan.
PROBE = "cluster_probe"
PLAN = "cluster_plan"
# With these variables, the `secret` lookup returns a placeholder instead of generating a missing secret.
READ_ONLY = {"ansible_check_mode": True, "__preflight_verdict": {}}


class VariableError(OperationError):
    """An inventory variable has a template that fails, or a value that cannot be converted to its type."""

    def __init__(self, name: str, reason: str) -> None:
        super().__init__(f"{name} cannot be evaluated: {reason}", "Correct the variable in the inventory")
        self.name, self.reason = name, reason


def convert_scalars(value: object, option: role_specs.OptionSpec) -> object:
    """Return a value with its numbers and booleans, at any depth, in the types of its argument specification (option).

    `-e NAME=VALUE` passes a string. ansible-core's validate_argument_spec converts only a copy of it
    (plugins/action/validate_argument_spec.py), so "false" would be true in a template. This function uses the same rules.
    A value that cannot be converted is returned unchanged, for type_checks to report.
    """
    kind, known = option.get("type", "str"), option.get("options") or {}
    if isinstance(value, dict):
        return {key: convert_scalars(inner, known[key]) if key in known else inner for key, inner in value.items()}
    if isinstance(value, list):
        return [convert_scalars(inner, {"type": option.get("elements", "raw"), "options": known}) for inner in value]
    if kind not in ("int", "float", "bool") or isinstance(value, bool):
        return value
    # YAML reads 6 as an integer. Both ways of passing it must produce the same configuration files.
    if kind == "float" and str(value).lstrip("+-").isdecimal():
        kind = "int"
    with contextlib.suppress(TypeError, OverflowError):
        if math.isfinite(converted := DEFAULT_TYPE_VALIDATORS[kind](value)):
            return converted
    return value


class Variables:
    """A host's variables layered over the role defaults, evaluated lazily and returned as plain data.

    The numbers and booleans of role variables have their declared types.
    raw holds the variables as Ansible has merged them. A variable that cannot be evaluated raises VariableError.
    """

    def __init__(self, loader: object, raw: Document) -> None:
        self.raw = raw
        self._scope = {**role_specs.load_defaults(), **raw, **role_specs.load_role_vars()}
        del self._scope["cluster_platform"]
        self._values: dict[str, object] = {}
        self._templar = Templar(loader=loader, variables=self._scope)

    def set_literal(self, name: str, value: object) -> None:
        """Set a variable to a value that needs no evaluation."""
        self._scope[name] = self._values[name] = value
        self._templar.available_variables = self._scope

    def is_overridden(self, name: str) -> bool:
        """Return whether a variable differs from the role default."""
        return name in self.raw and self.raw[name] != role_specs.load_defaults().get(name)

    @cached_property
    def user_defined_names(self) -> frozenset[str]:
        """The names of the variables that do not come from the collection's roles or tasks."""
        return frozenset(name for name in self.raw if isinstance(name, str)) - {PROBE, PLAN, *READ_ONLY}

    def get(self, name: str) -> object:
        """Return the value of a variable, or None if it is undefined."""
        return self[name] if name in self._scope else None

    def __contains__(self, name: str) -> bool:
        return name in self._scope

    def __getitem__(self, name: str) -> object:
        if name not in self._values:
            value, option = self._render_template(name), role_specs.index_options_by_name().get(name)
            self._values[name] = convert_scalars(value, option) if option else value
        return self._values[name]

    def _render_template(self, name: str) -> object:
        value = self._scope[name]
        # Trusted strings are a subclass of str, so values of these exact types cannot be templates.
        if type(value) in (bool, int, float, str):
            return value
        try:
            value = to_builtin(self._templar.template(value))
        except (AnsibleError, TypeError, ValueError) as error:
            raise VariableError(name, (str(error).strip().splitlines() or [type(error).__name__])[0]) from error
        # The collection has put the references in these two.
        if name not in (PLAN, "__options") and has_secret_reference(value):
            raise VariableError(name, f"it contains the reserved key {REFERENCE_KEY}")
        return value
