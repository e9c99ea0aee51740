# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Convert playbook option values to their declared types. No I/O."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ansible.module_utils.common.arg_spec import ArgumentSpecValidator
from yaml import YAMLError, safe_load

from ...module_utils.errors import AggregateError, OperationError
from ..grammar.matching import find_violations
from ..grammar.table import OPTIONS
from ..model import secrets
from ..secret_references import reject_secret_references

# The keys that ArgumentSpecValidator supports. All other keys are documentation.
_VALIDATOR_KEYS = ("type", "elements", "choices", "required")
Option = Mapping[str, Any]


def parse_option(name: str, value: Any, option: Option) -> Any:
    """Convert a playbook variable like convert_option(), and validate its text. Raises OperationError. No error includes a secret."""
    # In the converted value, references replace the secrets.
    if option.get("no_log"):
        given, converted = value, secrets.build_variable_ref(name) if value else ""
    else:
        converted = convert_option(name, value, option)
        given = {key: value[key] for key in converted} if _list_secret_keys(option) else converted
    is_set = name in OPTIONS and given != option.get("default")
    if is_set and (violations := [str(one) for one in find_violations(name, given, OPTIONS[name])]):
        raise AggregateError(violations)
    return converted


def convert_option(name: str, value: Any, option: Option) -> Any:
    """Convert a value to the type declared by its option.

    value comes from `--extra-vars`, the inventory or a survey. A string passed as `key=value` may represent a number, a boolean,
    a comma-separated list or flow-style YAML. Raises OperationError with the option name, the actual value and the expected type.
    """
    if hidden := _list_secret_keys(option):
        return _replace_secrets_with_references(name, value, option, hidden)
    result = ArgumentSpecValidator({name: _to_argument_spec(option)}).validate({name: _parse_flow_yaml(value, option)})
    if result.error_messages:
        raise OperationError(f"{name} is {value!r}. Expected {describe_allowed_values(option)}")
    # Text can have become a mapping.
    reject_secret_references(result.validated_parameters, name)
    return result.validated_parameters[name]


def _list_secret_keys(option: Option) -> list[str]:
    return [key for key, inner in option.get("options", {}).items() if inner.get("no_log")]


def _replace_secrets_with_references(name: str, value: Any, option: Option, hidden: list[str]) -> dict[str, Any]:
    """Return the keys that are set in a mapping, with secrets replaced by references. No error includes a secret."""
    if not isinstance(value, Mapping):
        raise OperationError(f"{name} is not a mapping. Set it in the inventory, or with -e @FILE")
    if unknown := [key for key in value if key not in option["options"]]:
        raise OperationError(f"Unknown key {unknown[0]} in {name}. Choose from {', '.join(option['options'])}")
    return {
        key: secrets.build_variable_ref(name, key)
        if key in hidden
        else convert_option(f"{name}.{key}", inner, option["options"][key])
        for key, inner in value.items()
        if inner not in (None, "")
    }


def _parse_flow_yaml(value: Any, option: Option) -> Any:
    """Parse a flow-style YAML list or mapping. Return any other value unchanged."""
    if option["type"] not in {"list", "dict"} or not isinstance(value, str) or not value.strip().startswith(("[", "{")):
        return value
    try:
        return safe_load(value)
    except YAMLError:
        return value


def _to_argument_spec(option: Option) -> dict[str, Any]:
    reduced = {key: option[key] for key in _VALIDATOR_KEYS if key in option}
    if "options" in option:
        reduced["options"] = {name: _to_argument_spec(inner) for name, inner in option["options"].items()}
    return reduced


def describe_allowed_values(option: Option) -> str:
    """Describe the values that an option accepts."""
    kind = {"int": "an integer", "bool": "true or false", "str": "a string", "dict": "a mapping", "list": "a list"}
    inner = ", ".join(option.get("options", ()))
    text = kind[option["type"]]
    if "elements" in option:
        text += {"str": " of names", "dict": " of mappings"}[option["elements"]]
    if inner:
        text += f" with {inner}"
    if "choices" in option:
        choices = ", ".join(choice or "(empty)" for choice in option["choices"])
        text += f", any of {choices}" if "elements" in option else f", one of {choices}"
    return text


def require_same_on_all_hosts(name: str, by_host: Mapping[str, Any], *, is_secret: bool = False) -> Any:
    """Return the option value shared by all hosts in the run.

    Raises OperationError if the value differs between hosts. It quotes neither a secret nor a mapping, which may contain one.
    """
    found: list[tuple[str, Any]] = []
    for host, value in by_host.items():
        if all(value != other for _host, other in found):
            found.append((host, value))
    if len(found) > 1:
        reported = ", ".join(
            f"{'a distinct value' if is_secret or isinstance(value, Mapping) else repr(value)} on {host}"
            for host, value in found
        )
        raise OperationError(f"{name} is {reported}. Set the same value for all hosts")
    return found[0][1]
