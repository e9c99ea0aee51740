# SPDX-License-Identifier: Apache-2.0
"""Finding the collection code that an agent imports, in synthetic collections."""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.agents.imports import (
    ScriptDependencies,
    find_script_dependencies,
    parse_imports,
)
from hypothesis import given
from hypothesis import strategies as st

PROGRAM = "roles/example/files/example.py"
HOME = "ansible_collections.holdfast.persistence.plugins.module_utils"


def find_in_collection(program: str, **modules: str) -> ScriptDependencies:
    """Return a program's import closure in a collection with the given modules. `area__name` denotes a module in a subpackage."""
    files = {f"plugins/module_utils/{name.replace('__', '/', 1)}.py": text for name, text in modules.items()}
    return find_script_dependencies(PROGRAM, {**files, PROGRAM: program}.get)


def list_names(found: ScriptDependencies) -> list[str]:
    return [path.removeprefix("plugins/module_utils/") for path in found.files]


def test_imports_are_followed_transitively() -> None:
    found = find_in_collection(
        f"import json\nfrom {HOME}.area.one import name",
        area__one=f"import socket\nfrom {HOME}.area import two",
        area__two=f"import {HOME}.area.three",
        area__three="",
        area__four="import xml",
    )
    assert list_names(found) == ["area/one.py", "area/three.py", "area/two.py"]
    assert found.external_modules == {"json", "socket"}


@pytest.mark.parametrize(
    "text",
    [
        f"def late():\n    from {HOME}.area import one",
        f"try:\n    pass\nexcept OSError:\n    import {HOME}.area.one",
        f"try:\n    pass\nfinally:\n    import {HOME}.area.one as other",
        f"if x:\n    pass\nelse:\n    from {HOME}.area.one import name",
        f"match x:\n    case 1:\n        from {HOME}.area.one import name",
        f"class Late:\n    with x:\n        for y in z:\n            from {HOME}.area.one import (name, other)",
    ],
)
def test_nested_imports_are_found(text: str) -> None:
    assert list_names(find_in_collection(text, area__one="")) == ["area/one.py"]


def test_import_between_definitions_is_found() -> None:
    definitions = ["import os", "def first(): pass", "def second():\n    import ssl", "@cache\ndef third(): pass"]
    assert [one.module for one in parse_imports(PROGRAM, "\n\n\n".join(definitions))] == ["os", "ssl"]


def test_type_checking_imports_are_ignored() -> None:
    text = f"if TYPE_CHECKING:\n    from {HOME}.area import one\nelse:\n    from {HOME}.area import two"
    assert list_names(find_in_collection(text, area__one="", area__two="")) == ["area/two.py"]


def test_package_includes_the_imports_of_its_init_file() -> None:
    files = {
        PROGRAM: f"from {HOME}.area import name",
        "plugins/module_utils/area/__init__.py": "from .one import name",
        "plugins/module_utils/area/one.py": "from ..other import two",
        "plugins/module_utils/other/two.py": "",
    }
    assert list(find_script_dependencies(PROGRAM, files.get).files) == sorted(set(files) - {PROGRAM})


def test_imported_attribute_is_not_treated_as_a_module() -> None:
    found = find_in_collection(f"from {HOME}.area.one import two", area__one="two = 2")
    assert list_names(found) == ["area/one.py"]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (f"from {HOME}.area import nothing", r"imports .*\.area\.nothing, which does not exist in the collection"),
        (
            "from ansible_collections.holdfast.persistence.plugins.modules import backup_info",
            "which cannot be deployed to managed hosts",
        ),
        (
            "from ansible_collections.community.general.plugins.module_utils import x",
            "which cannot be deployed to managed hosts",
        ),
        ("import importlib\nimportlib.import_module(name)", "uses a dynamic import"),
        ("from ansible.module_utils.basic import AnsibleModule", "imports Ansible, which is not available"),
    ],
)
def test_undeployable_import_is_rejected(text: str, said: str) -> None:
    with pytest.raises(OperationError, match=said) as refused:
        find_in_collection(text, area__one="")
    assert str(refused.value).startswith(f"{PROGRAM} ")
    assert str(refused.value).endswith("Nothing was changed.")


def test_file_that_imports_ansible_is_reported() -> None:
    with pytest.raises(OperationError, match=r"^plugins/module_utils/area/two\.py imports Ansible"):
        find_in_collection(
            f"from {HOME}.area import one", area__one=f"import {HOME}.area.two", area__two="import ansible.errors"
        )


@given(st.lists(st.sets(st.integers(0, 7)), min_size=8, max_size=8), st.sets(st.integers(0, 7)))
def test_dependencies_are_exactly_the_reachable_files(graph: list[set[int]], first: set[int]) -> None:
    def text(targets: set[int]) -> str:
        forms = ("from {0}.area import m{1}", "import {0}.area.m{1}", "from {0}.area.m{1} import x")
        return "\n".join(forms[target % 3].format(HOME, target) for target in targets)

    reached: set[int] = set()
    waiting = list(first)
    while waiting:
        number = waiting.pop()
        if number not in reached:
            reached.add(number)
            waiting += graph[number]
    found = find_in_collection(
        text(first), **{f"area__m{number}": text(targets) for number, targets in enumerate(graph)}
    )
    assert list_names(found) == [f"area/m{number}.py" for number in sorted(reached)]


def test_imports_are_listed_in_source_order() -> None:
    found = parse_imports(PROGRAM, "import b\nfrom a import c as d\nif x:\n    import e\nimport f")
    assert [(wanted.module, wanted.name) for wanted in found] == [("b", ""), ("a", "c"), ("e", ""), ("f", "")]
