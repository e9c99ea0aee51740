# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Check role variables against their declared types, after variables.convert_scalars has converted what it can."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from ..grammar.matching import Grammar, Syntax, Violation
from .role_specs import ALIASES, OptionSpec, index_options_by_name
from .schema import coerce_to_mapping, to_list
from .variables import VariableError

_TYPES: dict[str, tuple[type, ...]] = {
    "int": (int,),
    "float": (int, float),
    "bool": (bool,),
    "list": (list, tuple),
    "dict": (dict, Mapping),
}
_TYPE_NAMES = {"int": "an integer", "float": "a number", "bool": "true or false", "list": "a list", "dict": "a mapping"}
# The preflight action converts these variables through its own argument spec.
_CONVERTED_PREFIX = "preflight_"


def find_type_errors(name: str, value: object, option: OptionSpec, *, secret: bool = False) -> Iterator[Violation]:
    """Yield the type mismatches in a variable. None is always accepted.

    value is the templated value and option is its argument specification. If secret is true, the value is never shown.
    """
    kind = option.get("type", "str")
    if value is None or kind not in _TYPES or name.startswith(_CONVERTED_PREFIX):
        return
    if not isinstance(value, _TYPES[kind]) or (isinstance(value, bool) and kind != "bool"):
        yield _describe_mismatch(name, value, kind, secret or bool(option.get("no_log")))
        return
    for place, inner, inner_option in _list_nested_values(name, value, option):
        yield from find_type_errors(place, inner, inner_option, secret=secret)


def _list_nested_values(name: str, value: object, option: OptionSpec) -> Iterator[tuple[str, object, OptionSpec]]:
    known = option.get("options") or {}
    if isinstance(value, Mapping):
        yield from ((f"{name}.{key}", inner, known[key]) for key, inner in value.items() if key in known)
    elif isinstance(value, (list, tuple)):
        inner_option: OptionSpec = {"type": option.get("elements", "raw"), "options": known}
        yield from ((f"{name}[{index}]", inner, inner_option) for index, inner in enumerate(value))


def _describe_mismatch(place: str, value: object, kind: str, secret: bool) -> Violation:
    if secret or not isinstance(value, (str, int, float)):
        found = "a value of the wrong type"
    else:
        found = f"the string {str(value)!r}" if isinstance(value, str) else repr(value)
    variable = re.split(r"[.[]", place)[0]
    remedy = f"Correct {variable}."
    if kind in ("list", "dict"):
        remedy += f" On the command line, use JSON: -e '{{\"{variable}\": ...}}'."
    return Violation(place, found, _TYPE_NAMES[kind], remedy)


def convert_variable(name: str, value: object, syntax: Syntax | None = None) -> object:
    """Return a role variable's value in the type of its specification. Raises VariableError if that is not possible."""
    option = index_options_by_name()[name]
    kind = option.get("type", "str")
    # An empty key in YAML is null. It must not silently turn a number or a list that has a default into nothing.
    has_default = option.get("default", True) and name not in ALIASES.values()
    if value is None and not (kind in ("int", "float", "list", "dict") and has_default):
        return _TYPES[kind][0]() if kind in _TYPES else ""
    try:
        return _convert_value(name, value, option, syntax)
    except TypeError as error:
        raise VariableError(name, str(error)) from None


def _convert_value(place: str, value: object, option: OptionSpec, syntax: object) -> object:
    kind, known = option.get("type", "str"), option.get("options") or {}
    if kind == "list" and isinstance(value, list):
        element: OptionSpec = {"type": option.get("elements", "raw"), "options": known}
        inner = next(iter(to_list(syntax)), None)
        return [_convert_value(f"{place}[{index}]", item, element, inner) for index, item in enumerate(value)]
    if kind == "dict" and isinstance(value, dict):
        keys = [key for key in known if value.get(key) is not None or known[key].get("required")]
        grammars = coerce_to_mapping(syntax)
        return value | {
            key: _convert_value(f"{place}.{key}", value.get(key), known[key], grammars.get(key)) for key in keys
        }
    if kind == "raw" or (kind in ("int", "float", "bool") and isinstance(value, _TYPES[kind])):
        return value
    if kind not in _TYPES and value is not None and not isinstance(value, list | dict):
        return value if isinstance(syntax, Grammar) and syntax.scalars else str(value)
    # The value is not shown, because it may be a secret.
    found = "empty" if value is None else "of the wrong type"
    raise TypeError(f"{place} is {found} (expected {_TYPE_NAMES.get(kind, 'text')})")
