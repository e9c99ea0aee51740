# SPDX-License-Identifier: Apache-2.0
"""Playbook specifications are complete, match their plays, and reject every misspelled variable."""

from __future__ import annotations

import functools
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model import type_checks
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.remove_node.procedure import GROUP_TAGS
from ansible_collections.holdfast.persistence.plugins.plugin_utils.playbook_spec import (
    names,
    specification,
    usage,
    values,
)
from hypothesis import given
from hypothesis import strategies as st
from support.yaml_files import read_yaml

ROOT = Path(__file__).resolve().parents[3]
PLAYBOOKS = sorted((ROOT / "playbooks").glob("*.yml"))
NAMES = [path.stem for path in PLAYBOOKS]
SPECS = {
    path.stem: specification.parse_spec(path.stem, read_yaml(path)) for path in (ROOT / "playbooks/specs").glob("*.yml")
}
ROLES = {
    path.parts[-3]: list(read_yaml(path)["argument_specs"]["main"].get("options") or {})
    for path in (ROOT / "roles").glob("*/meta/argument_specs.yml")
}
ALL_OPTIONS = [
    pytest.param(name, option, id=f"{playbook}:{name}")
    for playbook, contract in sorted(SPECS.items())
    for name, option in contract.options.items()
]


def list_imports(path: Path) -> Iterator[Path]:
    """Yield every playbook that a playbook imports, and what those import."""
    for entry in read_yaml(path):
        if "ansible.builtin.import_playbook" in entry:
            inner = (path.parent / entry["ansible.builtin.import_playbook"]).resolve()
            yield inner
            yield from list_imports(inner)


def list_plays(path: Path) -> list[dict[str, Any]]:
    """Return the plays that stand in a file itself."""
    return [entry for entry in read_yaml(path) if "hosts" in entry]


def find_tags(path: Path) -> set[str]:
    """Return the tags that a file of plays names."""
    found = re.findall(r"^\s+tags: \[(.*)\]$", path.read_text(), re.MULTILINE)
    return {tag for tags in found for tag in tags.split(", ")}


def generate_misspellings(name: str) -> Iterator[str]:
    """Yield the name with one letter left out, doubled, or swapped with the next."""
    for index, letter in enumerate(name):
        yield name[:index] + name[index + 1 :]
        yield name[:index] + letter + name[index:]
        yield name[:index] + name[index + 1 : index + 2] + letter + name[index + 2 :]


def list_errors(playbook: str, *extra_vars: str, mine: tuple[str, ...] = ()) -> list[str]:
    return list(names.check_variable_names(extra_vars, [playbook], SPECS, ROLES, mine))


def test_every_playbook_has_a_specification() -> None:
    assert sorted(SPECS) == NAMES


# init.yml runs without an inventory.
@pytest.mark.parametrize("path", [path for path in PLAYBOOKS if path.stem != "init"], ids=lambda path: path.stem)
def test_playbook_begins_with_validation(path: Path) -> None:
    first = read_yaml(path)[0]
    assert first["ansible.builtin.import_playbook"] == "_common/validate.yml"
    assert first["vars"]["__playbook"] == path.stem


@pytest.mark.parametrize("path", PLAYBOOKS, ids=lambda path: path.stem)
def test_specification_includes_those_of_imported_playbooks(path: Path) -> None:
    run = {inner.stem for inner in list_imports(path) if inner.parent == ROOT / "playbooks"}
    # These interleave the steps of other playbooks instead of importing them whole.
    interleaved = {"restore_postgresql", "site"}
    run |= {"clone": interleaved, "disaster_recovery": interleaved}.get(path.stem, set())
    assert set(SPECS[path.stem].includes) == run


@pytest.mark.parametrize("path", PLAYBOOKS, ids=lambda path: path.stem)
def test_plays_use_only_specified_options(path: Path) -> None:
    own = {path, *(inner for inner in list_imports(path) if inner.parent != ROOT / "playbooks")}
    used = {name for file in own for name in re.findall(r"__options\.(\w+)", file.read_text())}
    assert used <= set(specification.collect_playbook_options(path.stem, SPECS))


@pytest.mark.parametrize("path", PLAYBOOKS, ids=lambda path: path.stem)
def test_specification_lists_the_tags_of_its_plays(path: Path) -> None:
    files = {path, *list_imports(path)}
    found = {tag for file in files for tag in find_tags(file)} - {"always"}
    if path.stem == "remove_node":
        # Its procedure also reads the tags.
        found |= set(GROUP_TAGS.values())
    # Where plays of its own have no tag, --tags would leave them out and run the rest.
    whole = any("tags" not in entry for entry in list_plays(path))
    assert SPECS[path.stem].tags == (set() if whole else found)


def test_unknown_tag_is_rejected() -> None:
    assert list(names.check_tag_names(["patroni", "all", "always"], ["update"], SPECS)) == []
    assert list(names.check_tag_names(["mine"], [], SPECS)) == []
    (said,) = names.check_tag_names(["patrni"], ["update"], SPECS)
    assert said == "Unknown tag patrni. Available tags: balancer, etcd, patroni, pgbackrest, valkey"


def test_playbook_without_hosts_is_rejected() -> None:
    groups = {"valkey": ["a"], "backup": ["b"]}
    needs = SPECS["restore_valkey"]
    assert list(names.check_required_groups(needs, ["a", "b"], groups)) == []
    assert list(names.check_required_groups(needs, ["a"], groups)) == [
        "The backup group has no hosts included in --limit and not listed in cluster_hosts_down, so restore_valkey.yml would do nothing"
    ]
    assert list(names.check_required_groups(SPECS["backup"], ["a"], {"valkey": ["a"]})) == [
        "The backup or postgresql group has no hosts, so backup.yml would do nothing"
    ]


def test_target_host_must_exist_and_match_the_tags() -> None:
    def faults(host: str, *tags: str) -> list[str]:
        return list(names.check_target_host(SPECS["remove_node"], host, tags, {"all": ["a", "b"], "etcd": ["a"]}))

    assert faults("b", "all") == faults("a", "etcd", "valkey") == []
    assert faults("", "all") == ["remove_node_host is ''. Choose from a, b"]
    assert faults("b", "etcd") == ["--tags etcd does not apply to b. Valid tags: host"]


def test_tag_without_hosts_is_rejected() -> None:
    groups = {"etcd": ["a"], "valkey": ["b"], "balancer": []}
    assert list(names.check_tags_match_hosts(["etcd", "host", "all"], ["a"], groups)) == []
    assert list(names.check_tags_match_hosts(["haproxy", "etcd", "valkey"], ["a"], groups)) == [
        "The balancer group has no hosts, so --tags haproxy would do nothing",
        "The valkey group has no hosts included in --limit and not listed in cluster_hosts_down, so --tags valkey would do nothing",
    ]


def test_every_tier_tag_is_checked_for_hosts() -> None:
    tags = {tag for contract in SPECS.values() for tag in contract.tags}
    idle = {tag for tag in tags if list(names.check_tags_match_hosts([tag], [], {}))}
    assert tags - idle == {"host", "monitoring", "tls"}


def test_playbooks_that_change_or_check_a_cluster_require_one() -> None:
    # These playbooks fail with their own errors about a name, a confirmation or a preflight rule.
    own = {"adopt", "destroy", "init", "kubernetes", "preflight", "remove_node", "replace_node", "secrets", "site"}
    assert {name for name, contract in SPECS.items() if not contract.required_groups} == own


def test_required_groups_are_known() -> None:
    groups = {group for contract in SPECS.values() for kind in contract.required_groups for group in kind}
    assert groups <= {"etcd", "postgresql", "balancer", "valkey", "backup"}


def test_every_option_is_used() -> None:
    files = [*(ROOT / "playbooks").rglob("*.yml"), *(ROOT / "roles").rglob("tasks/*.yml")]
    used = {name for file in files for name in re.findall(r"__options\.(\w+)", file.read_text())}
    planners = [*ROOT.glob("plugins/plugin_utils/**/*.py"), *ROOT.glob("plugins/module_utils/monitoring/status/*.py")]
    used |= {name for file in planners for name in re.findall(r'"(\w+)"', file.read_text())}
    assert {name for contract in SPECS.values() for name in contract.options} <= used


@pytest.mark.parametrize(
    "path", sorted((ROOT / "playbooks").rglob("*.yml")), ids=lambda path: str(path.relative_to(ROOT))
)
def test_defaults_are_defined_only_in_the_specification(path: Path) -> None:
    # A pattern of hosts is evaluated before any host has a fact.
    lines = [line for line in path.read_text().splitlines() if not re.match(r"\s*hosts:", line)]
    every = "|".join(sorted({name for contract in SPECS.values() for name in contract.options}))
    assert [line for line in lines if re.search(rf"\b({every}) \| default\(", line)] == []


@pytest.mark.parametrize(("name", "option"), ALL_OPTIONS)
def test_options_are_complete(name: str, option: dict[str, Any]) -> None:
    assert option["description"].endswith(".")
    assert option.get("default") is None or values.convert_option(name, option["default"], option) == option["default"]
    assert list(type_checks.find_type_errors(name, option.get("default"), option)) == []


def test_shared_options_have_one_definition() -> None:
    seen: dict[str, Any] = {}
    for contract in SPECS.values():
        for name, option in contract.options.items():
            assert seen.setdefault(name, option)["type"] == option["type"], name


@pytest.mark.parametrize("playbook", NAMES)
def test_own_variables_are_accepted(playbook: str) -> None:
    known = [
        *specification.collect_playbook_options(playbook, SPECS),
        "help",
        "patroni_timing",
        "ansible_user",
        "deployed_by",
        "env",
    ]
    assert list_errors(playbook, *known) == []


# Most playbooks repeat the search with the same arguments.
NEAREST = functools.cache(names.find_similar_name)


@pytest.mark.untraced
@pytest.mark.parametrize("playbook", NAMES)
def test_every_misspelled_variable_is_rejected(playbook: str, monkeypatch: pytest.MonkeyPatch) -> None:
    every = {name for contract in SPECS.values() for name in contract.options}
    roles = {name for declared in ROLES.values() for name in declared}
    own = {wrong: name for name in SPECS[playbook].options for wrong in generate_misspellings(name)}
    intended = {name.replace("_", letter, 1): name for name in every for letter in ("", "-")} | own
    # Searching all names is slow. If the intended name is close enough, the full search finds a match too.
    monkeypatch.setattr(
        names,
        "find_similar_name",
        lambda name, known, cutoff: NEAREST(name, frozenset({intended[name]} & known), cutoff),
    )
    given = intended.keys() - every - roles
    assert {message.split()[2].rstrip(".") for message in list_errors(playbook, *given)} == given


@pytest.mark.parametrize("playbook", NAMES)
def test_misspelled_role_variable_is_rejected_with_a_suggestion(playbook: str) -> None:
    (said,) = list_errors(playbook, "patroni_timming")
    assert "Did you mean patroni_timing" in said


def test_variable_of_another_playbook_is_rejected() -> None:
    assert list_errors("restore_valkey", "restore_tables") == [
        "restore_tables applies only to restore_logical.yml and has no effect here. Remove it"
    ]


def test_custom_variables_are_accepted() -> None:
    assert list_errors("update", "update_window", mine=("update_window",)) == []
    assert len(list_errors("update", "update_window")) == 1


@pytest.mark.parametrize(
    ("kind", "text", "value"),
    [
        ({"type": "bool"}, "false", False),
        ({"type": "bool"}, "yes", True),
        ({"type": "int"}, "15", 15),
        ({"type": "list", "elements": "str"}, "a,b", ["a", "b"]),
        ({"type": "list", "elements": "str"}, "[a, b]", ["a", "b"]),
        ({"type": "list", "elements": "dict", "options": {"q": {"type": "str"}}}, '[{"q": "1"}]', [{"q": "1"}]),
        ({"type": "str"}, 17, "17"),
    ],
)
def test_strings_are_converted_to_the_declared_type(kind: dict[str, Any], text: Any, value: Any) -> None:
    assert values.convert_option("x", text, kind) == value


@pytest.mark.parametrize(
    ("kind", "text", "allowed"),
    [
        ({"type": "bool"}, "maybe", "true or false"),
        ({"type": "int"}, "1.5", "an integer"),
        ({"type": "str", "choices": ["full", "diff"]}, "fll", "a string, one of full, diff"),
        ({"type": "list", "elements": "str", "choices": ["a"]}, "a,b", "a list of names, any of a"),
        (
            {"type": "list", "elements": "dict", "options": {"q": {"type": "str"}}},
            "[{p: 1}]",
            "a list of mappings with q",
        ),
    ],
)
def test_invalid_value_is_rejected(kind: dict[str, Any], text: Any, allowed: str) -> None:
    with pytest.raises(OperationError, match=f"^x is {re.escape(repr(text))}. Expected {allowed}$"):
        values.convert_option("x", text, kind)


@given(st.integers())
def test_every_number_is_parsed_from_a_string(number: int) -> None:
    assert values.convert_option("x", str(number), {"type": "int"}) == number


def test_value_must_be_the_same_on_all_hosts() -> None:
    assert values.require_same_on_all_hosts("x", {"a": 1, "b": 1}) == 1
    with pytest.raises(OperationError, match=r"x is 1 on a, 2 on c\. Set the same value for all hosts"):
        values.require_same_on_all_hosts("x", {"a": 1, "b": 1, "c": 2})


@pytest.mark.parametrize("playbook", NAMES)
def test_help_names_every_variable_and_its_default(playbook: str) -> None:
    options = specification.collect_playbook_options(playbook, SPECS)
    text = usage.render_help(SPECS[playbook], options)
    assert all(f"  {name}: " in text for name in options)
    assert text.startswith(f"{playbook}.yml: ")


@pytest.mark.parametrize(
    "path", sorted({*ROOT.glob("docs/*.md")} - {ROOT / "docs/porting.md"}), ids=lambda path: path.name
)
def test_documented_defaults_match_the_specification(path: Path) -> None:
    every = {name: option for contract in SPECS.values() for name, option in contract.options.items()}
    text = path.read_text()
    tables = re.findall(r"^\| Variable[^|\n]*\| Default \|[^\n]*\n\|[-|]+\n((?:\|.*\n)+)", text, re.MULTILINE)
    rows = [row for table in tables for row in re.findall(r"^\| `(\w+)` \| `?([\w.]+)`? \|", table, re.MULTILINE)]
    for name, default in (row for row in rows if row[0] in every):
        expected = every[name].get("default")
        assert (default in {"none", "chosen"} and not expected) or values.convert_option(
            name, default, every[name]
        ) == expected, name
