# SPDX-License-Identifier: Apache-2.0
"""Task names, references to documentation pages, and the prose linter."""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support.yaml_files import read_yaml

ROOT = Path(__file__).resolve().parents[3]
PRONOUNS = re.compile(r"\b(it|its|they|them|themselves|itself|whom)\b", re.IGNORECASE)
# Verbs that say nothing about what a task does.
EMPTY_VERBS = re.compile(r"^(Have|Let|Say)\b")
PLAYS_AND_TASKS = ("playbooks/*.yml", "playbooks/_*/*.yml", "playbooks/_*/tasks/*.yml")
TASK_FILES = sorted(path for pattern in (*PLAYS_AND_TASKS, "roles/*/tasks/*.yml") for path in ROOT.glob(pattern))
TEXTS = ("*.md", "docs/**/*.md", "examples/**/*.*", "plugins/**/*.py")
DECLARED = ("playbooks/**/*.yml", "roles/*/tasks/*.yml", "roles/*/meta/argument_specs.yml")
READ = sorted({path for pattern in (*TEXTS, *DECLARED) for path in ROOT.glob(pattern)} - {ROOT / "CHANGELOG.md"})


def names(entries: Any) -> Iterator[str]:
    """Yield the names of plays, blocks and tasks in a file's content."""
    for entry in entries if isinstance(entries, list) else []:
        if isinstance(entry, dict):
            if isinstance(entry.get("name"), str):
                yield entry["name"].rpartition(" | ")[2]
            for section in ("tasks", "pre_tasks", "post_tasks", "handlers", "block", "rescue", "always"):
                yield from names(entry.get(section))


def unclear(name: str) -> bool:
    """Return whether a name of a task can't be understood alone."""
    return bool(PRONOUNS.search(name) or EMPTY_VERBS.search(name))


@pytest.mark.parametrize("path", TASK_FILES, ids=lambda path: str(path.relative_to(ROOT)))
def test_task_names_are_self_explanatory(path: Path) -> None:
    content = read_yaml(path)
    assert [name for name in names(content) if unclear(name)] == []


@pytest.mark.parametrize("name", ["Have it", "Let the cluster lead", "Delete its certificates", "Say what was made"])
def test_unclear_task_names_are_detected(name: str) -> None:
    assert unclear(name)


@pytest.mark.parametrize("name", ["Create the users", "Wait until the replica streams", "Limit the bandwidth"])
def test_clear_names_pass(name: str) -> None:
    assert not unclear(name)


def test_messages_name_pages_that_exist() -> None:
    named = {
        page for path in READ for page in re.findall(r"(?<!/)docs/[a-z_/-]+\.md", path.read_text(encoding="utf-8"))
    }
    assert named
    assert [page for page in sorted(named) if not (ROOT / page).exists()] == []


def test_linter_checks_prose_identifiers_and_file_names(tmp_path: Path) -> None:
    word, phrase = "journey", "allowed_is".replace("_", " ")
    files = {
        "page.md": f"Set `{word}`.\nCreate the {word}.\n",
        "code.py": f'path = other.{word}["{word}"]\nprint("Bad value: {phrase} 1")\n# Delete the {word}.\n',
        "names.py": f"class Long{word.title()}:\n    def run(self, first_{word}):\n        self.{word} = certificate_authority = 1\n",
        "tasks.yml": f"- path: /srv/{word}\n  name: Create the {word}\n  register: __last_{word}\n",
        f"{word}.txt": "",
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    done = subprocess.run(
        [sys.executable, ROOT / "tools/prose.py"], cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert done.returncode != 0
    assert sorted(re.findall(r"\w+\.\w+:\d+", done.stdout)) == [
        *("code.py:2", "code.py:3", f"{word}.txt:1"),
        *("names.py:1", "names.py:2", "names.py:3", "page.md:2", "tasks.yml:2", "tasks.yml:3"),
    ]
