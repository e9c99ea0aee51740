# SPDX-License-Identifier: Apache-2.0
"""The documents name only what exists, and all of what they promise to list."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.plugin_utils.preflight.validation import RULE_NAMES
from support import architecture
from support.faults.catalog import TESTED
from support.yaml_files import read_yaml

ROOT = Path(__file__).resolve().parents[3]
ROLES = sorted(path.parts[-3] for path in ROOT.glob("roles/*/meta/argument_specs.yml"))
DOCUMENTS = sorted([*ROOT.glob("*.md"), *(ROOT / "docs").rglob("*.md")])
HISTORICAL = {"CHANGELOG.md", "porting.md"}
# The variables that the examples in architecture.md add.
HYPOTHETICAL = {"cluster_port_haproxy_reporting", "patroni_max_slots", "pgbouncer_login_timeout"}
NAMED = [pytest.param(path, id=str(path.relative_to(ROOT))) for path in DOCUMENTS if path.name not in HISTORICAL]
# Deliberately loose, so that a malformed ID is reported instead of ignored.
TEST_ID = re.compile(r"`([^`\s]*(?:\.py::|::test_)[^`\n]*)`")
FAULT_TEST = "e2e/test_faults.py::test_fault"


def anchors(path: Path) -> set[str]:
    """Return what a link into a document may point to: its headings as GitHub names them, and explicit names."""
    text = path.read_text(encoding="utf-8")
    headings = re.findall(r"^#+ (.+)$", text, re.MULTILINE)
    slugs = {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}
    return slugs | set(re.findall(r'<a name="([^"]+)">', text))


@pytest.mark.parametrize("name", ["README.md", "CONTRIBUTING.md", "SECURITY.md", "examples/README.md"])
def test_links_outside_the_site_resolve(name: str) -> None:
    # MkDocs checks the links within the site.
    document = ROOT / name
    for target in re.findall(r"\]\(([^)]+)\)", document.read_text(encoding="utf-8")):
        if re.match(r"https?://", target):
            continue
        path, _hash, anchor = target.partition("#")
        file = (document.parent / path).resolve() if path else document
        assert file.exists(), target
        assert not anchor or anchor in anchors(file), target


@pytest.mark.parametrize("document", NAMED)
def test_make_targets_and_playbooks_exist(document: Path) -> None:
    targets = set(re.findall(r"^([a-z0-9-]+):", (ROOT / "Makefile").read_text(encoding="utf-8"), re.MULTILINE))
    playbooks = {path.stem for path in (ROOT / "playbooks").glob("*.yml")}
    others = {
        path.stem
        for directory in ("roles", "plugins/modules", "plugins/lookup", "plugins/callback")
        for path in (ROOT / directory).iterdir()
    }
    text = document.read_text(encoding="utf-8")
    assert set(re.findall(r"\bmake ([a-z][a-z0-9-]*)\b(?=[`\s#])", code(text))) <= targets
    assert set(re.findall(r"holdfast\.persistence\.([a-z_]+)", text)) <= playbooks | others
    assert set(re.findall(r"`(?:playbooks/)?([a-z_]+)\.yml`", text)) <= playbooks | {"inventory", "mkdocs"}


def code(text: str) -> str:
    """Return what a document shows as commands: code blocks and code spans."""
    return "\n".join(re.findall(r"```.*?```|`[^`\n]+`", text, re.DOTALL))


def test_the_index_lists_every_playbook() -> None:
    listed = re.findall(r"`(\w+\.yml)`", (ROOT / "docs/index.md").read_text(encoding="utf-8"))
    assert set(listed) == {path.name for path in ROOT.glob("playbooks/*.yml")}


def how_to_guides() -> list[str]:
    navigation = read_yaml(ROOT / "mkdocs.yml")["nav"]
    (groups,) = (section["How-to guides"] for section in navigation if "How-to guides" in section)
    return [page for group in groups for pages in group.values() for page in pages if page not in HISTORICAL]


@pytest.mark.parametrize("page", how_to_guides())
def test_how_to_guide_has_the_standard_sections(page: str) -> None:
    expected = ["Prerequisites", "Steps", "Verification", "Rollback"]
    headings = re.findall(r"^## (.+)$", (ROOT / "docs" / page).read_text(encoding="utf-8"), re.MULTILINE)
    assert [heading for heading in headings if heading in expected] == expected


def test_the_map_of_the_code_is_true() -> None:
    text = (ROOT / "docs/development.md").read_text(encoding="utf-8")
    rows = re.findall(r"^\| `[\w/]+/` \|.*$", text, re.MULTILINE)
    shared = [row for row in rows if re.match(r"\| `plugins/(module|plugin)_utils/", row)]
    # `PYTHONPATH=tests python -m support.architecture` prints them.
    assert shared == architecture.render_package_table(architecture.read_sources())
    roles = [row for row in rows if row.startswith("| `roles/")]
    assert roles == [f"| `roles/{role}/` | {short_description(role)} |" for role in ROLES]
    others = {row.split("`")[1] for row in rows} - {row.split("`")[1] for row in [*shared, *roles]}
    assert [directory for directory in others if not (ROOT / directory).is_dir()] == []
    parents = {"playbooks/", "plugins/", "tests/"}
    tree = {f"{parent}{path.name}/" for parent in parents for path in (ROOT / parent).iterdir() if is_package(path)}
    assert tree - {"plugins/module_utils/", "plugins/plugin_utils/"} == {
        directory
        for directory in others
        if any(directory.startswith(parent) and directory != parent for parent in parents)
    }


def is_package(path: Path) -> bool:
    """Return whether a path is a source directory rather than one generated by Python or a test run."""
    return (
        any(file.is_file() and "__pycache__" not in file.parts for file in path.rglob("*")) if path.is_dir() else False
    )


def short_description(role: str) -> str:
    """Return how a role is described in one line."""
    specs = read_yaml(ROOT / "roles" / role / "meta/argument_specs.yml")
    return str(specs["argument_specs"]["main"]["short_description"])


def test_every_runbook_is_in_its_index() -> None:
    directory = ROOT / "docs/runbooks"
    listed = set(re.findall(r"\]\(([\w-]+\.md)\)", (directory / "index.md").read_text(encoding="utf-8")))
    assert listed == {path.name for path in directory.glob("*.md")} - {"index.md"}


def test_every_preflight_rule_is_documented() -> None:
    text = (ROOT / "docs/preflight.md").read_text(encoding="utf-8")
    explained = re.findall(r"^\| `(\w+)` \|", text, re.MULTILINE)
    assert {name for name in explained if not name.startswith("preflight_")} == set(RULE_NAMES)


@pytest.fixture(scope="module")
def known() -> set[str]:
    """The identifiers in the collection's sources, and the names of the benchmarks."""
    sources = [
        path
        for directory in ("roles", "plugins", "playbooks")
        for path in (ROOT / directory).rglob("*")
        if path.is_file()
    ]
    found = {word for path in sources if path.suffix in {".yml", ".py"} for word in words(path)}
    found |= {path.stem for path in (ROOT / "tests/bench").glob("*.py")}
    return found


@pytest.mark.parametrize("document", NAMED)
def test_variables_in_documents_exist(document: Path, known: set[str]) -> None:
    roles = "|".join(path.name for path in (ROOT / "roles").iterdir())
    # What is shown as output may name what is wrong on purpose.
    text = re.sub(r"```text\n.*?```", "", document.read_text(encoding="utf-8"), flags=re.DOTALL)
    mentioned = set(re.findall(rf"\b((?:{roles})_[a-z_]+)\b(?=[`:])", text))
    assert sorted(mentioned - known - HYPOTHETICAL) == []


def words(path: Path) -> set[str]:
    """Return the identifiers in a source file."""
    return set(re.findall(r"\b[a-z]\w+\b", path.read_text(encoding="utf-8")))


def is_test(name: str) -> bool:
    """Return whether an ID names an existing test. Only the fault test may have a parameter."""
    if name in {f"{FAULT_TEST}[{fault}]" for fault in TESTED}:
        name = FAULT_TEST
    file, _colons, function = name.partition("::")
    path = ROOT / f"tests/{file}".replace("tests/molecule/", "molecule/default/tests/")
    nodes = ast.parse(path.read_text(encoding="utf-8")).body if path.is_file() else []
    return function.startswith("test_") and function in {n.name for n in nodes if isinstance(n, ast.FunctionDef)}


def untested(text: str) -> Iterator[str]:
    """Yield each unknown test ID, and the first cell of each table row that names no test."""
    yield from (name for name in sorted(set(TEST_ID.findall(text))) if not is_test(name))
    for table in re.finditer(r"(?:^\|.*\n?)+", text, re.MULTILINE):
        header, _rule, *rows = [[cell.strip() for cell in line.split("|")[1:]] for line in table[0].splitlines()]
        paragraph = text[: table.start()].rstrip().rpartition("\n\n")[2]
        shared = paragraph.partition("Every row is tested by")[2]
        for row in rows:
            if not TEST_ID.search(dict(zip(map(str.lower, header), row, strict=True)).get("test", shared)):
                yield row[0]


@pytest.mark.parametrize("page", ["guarantees.md", "security.md"])
def test_every_guarantee_names_an_existing_test(page: str) -> None:
    text = (ROOT / "docs" / page).read_text(encoding="utf-8")
    assert "\n| Guarantee |" in text
    assert list(untested(text)) == []


@pytest.mark.parametrize(
    ("column", "cell", "reported"),
    [
        ("test", f"{FAULT_TEST}[replica killed]", []),
        ("test", f"{FAULT_TEST}[power loss]", [f"{FAULT_TEST}[power loss]"]),
        ("test", f"{FAULT_TEST}[flood]", [f"{FAULT_TEST}[flood]"]),
        ("test", f"{FAULT_TEST}_renamed", [f"{FAULT_TEST}_renamed"]),
        ("test", "e2e/test_missing.py::test_fault", ["e2e/test_missing.py::test_fault"]),
        ("test", "e2e/test_faults.py::output", ["e2e/test_faults.py::output"]),
        ("test", "make faults", ["No data loss"]),
        ("notes", FAULT_TEST, ["No data loss"]),
    ],
)
def test_untested_guarantee_is_reported(column: str, cell: str, reported: list[str]) -> None:
    assert list(untested(f"| promise | {column} |\n|---|---|\n| No data loss | `{cell}` |\n")) == reported
