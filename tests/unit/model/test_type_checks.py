# SPDX-License-Identifier: Apache-2.0
"""Strings in place of other types: which are converted, and which are rejected."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from ansible.module_utils.common.arg_spec import ArgumentSpecValidator
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model import type_checks
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.variables import convert_scalars
from support.plans import plan
from support.yaml_files import read_yaml

ROOT = Path(__file__).resolve().parents[3]
TEXTS: dict[str, tuple[str, Any]] = {
    "bool": ("false", False),
    "int": ("4096", 4096),
    "float": ("0.5", 0.5),
    "list": ("a,b", []),
    "dict": ("a=b", {}),
}
OPTIONS = [
    pytest.param(name, option, id=name)
    for path in sorted((ROOT / "roles").glob("*/meta/argument_specs.yml"))
    for name, option in (read_yaml(path)["argument_specs"]["main"].get("options") or {}).items()
    if option["type"] in TEXTS and not name.startswith("preflight_")
]


@pytest.mark.parametrize(("name", "option"), OPTIONS)
def test_string_is_converted_unless_it_stands_for_a_collection(name: str, option: dict[str, Any]) -> None:
    text, value = TEXTS[option["type"]]
    assert list(type_checks.find_type_errors(name, value, option)) == []
    if option["type"] in ("list", "dict"):
        (fault,) = type_checks.find_type_errors(name, convert_scalars(text, option), option)
        assert fault.place == name
        assert f"-e '{{\"{name}\": ...}}'" in fault.remedy
    else:
        assert repr(convert_scalars(text, option)) == repr(value)


@pytest.mark.parametrize(
    ("kind", "given", "expected"),
    [("bool", "No", False), ("bool", 1, True), ("int", "600.0", 600), ("float", "6", 6), ("float", "6.0", 6.0)],
)
def test_other_spellings_are_converted(kind: str, given: object, expected: object) -> None:
    assert repr(convert_scalars(given, {"type": kind})) == repr(expected)


@pytest.mark.parametrize(
    ("kind", "text"),
    [("bool", "perhaps"), ("bool", ""), ("int", "1.5"), ("int", "10s"), ("int", "inf"), ("float", "nan")],
)
def test_string_that_cannot_be_converted_is_rejected(kind: str, text: str) -> None:
    (fault,) = type_checks.find_type_errors("x", convert_scalars(text, {"type": kind}), {"type": kind})
    assert (fault.found, fault.remedy) == (f"the string {text!r}", "Correct x.")


def test_strings_produce_the_same_plan_as_typed_values() -> None:
    typed = {
        name: default
        for name, option in (parameter.values for parameter in OPTIONS)
        if isinstance(default := option.get("default"), int | float)
    }
    assert len(typed) > 50
    strings = {name: str(value).lower() for name, value in typed.items()}
    assert repr(plan(**strings, valkey_instances=[{"port": "7001", "weight": "2"}])) == repr(
        plan(**typed, valkey_instances=[{"port": 7001, "weight": 2}])
    )


@pytest.mark.parametrize(("name", "option"), OPTIONS)
def test_default_has_the_declared_type(name: str, option: dict[str, Any]) -> None:
    default = option.get("default")
    assert (isinstance(default, str) and "{{" in default) or list(
        type_checks.find_type_errors(name, default, option)
    ) == []


@pytest.mark.parametrize("kind", ["bool", "int", "float", "list"])
def test_ansible_accepts_text_without_converting_it(kind: str) -> None:
    """Why convert_scalars exists: validate_argument_spec looks at a copy, and the role reads what was given."""
    given = {"x": TEXTS[kind][0]}
    result = ArgumentSpecValidator({"x": {"type": kind}}).validate(given)
    assert result.error_messages == []
    assert isinstance(given["x"], str)
    assert not isinstance(result.validated_parameters["x"], str)


@pytest.mark.parametrize(
    ("value", "option", "places"),
    [
        (1, {"type": "bool"}, ["x"]),
        (True, {"type": "int"}, ["x"]),
        (1, {"type": "float"}, []),
        (None, {"type": "int"}, []),
        (17, {"type": "str"}, []),
        ("any", {"type": "raw"}, []),
        (["1", 2], {"type": "list", "elements": "int"}, ["x[0]"]),
        ([{"port": "7001"}], {"type": "list", "elements": "dict", "options": {"port": {"type": "int"}}}, ["x[0].port"]),
        (
            {"a": {"b": "no"}},
            {"type": "dict", "options": {"a": {"type": "dict", "options": {"b": {"type": "bool"}}}}},
            ["x.a.b"],
        ),
    ],
)
def test_nested_values_are_checked(value: Any, option: dict[str, Any], places: list[str]) -> None:
    assert [fault.place for fault in type_checks.find_type_errors("x", value, option)] == places


def test_preflight_variables_are_converted_by_the_action() -> None:
    assert list(type_checks.find_type_errors("preflight_details", "true", {"type": "bool"})) == []


def test_possible_secret_is_not_shown() -> None:
    (fault,) = type_checks.find_type_errors("x", "hunter2hunter2", {"type": "int"}, secret=True)
    assert "hunter2" not in str(fault)
