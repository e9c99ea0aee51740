# SPDX-License-Identifier: Apache-2.0
"""The controller caches the bytecode of the collection's shared code, which Ansible's own loader does not."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

from support import ROOT

SCRIPT = """
import sys
from ansible.plugins.loader import init_plugin_loader
init_plugin_loader([sys.argv[1]])
from ansible_collections.holdfast.persistence.plugins.plugin_utils.package import example
print(example.VALUE)
"""


def test_bytecode_is_cached_until_the_source_changes(tmp_path: Path) -> None:
    package = tmp_path / "ansible_collections/holdfast/persistence/plugins/plugin_utils/package"
    package.mkdir(parents=True)
    for name in (
        "__init__.py",
        "ansible_adapter/__init__.py",
        "ansible_adapter/importer.py",
        "../module_utils/bytecode.py",
    ):
        (package.parent / name).parent.mkdir(exist_ok=True)
        shutil.copy(ROOT / "plugins/plugin_utils" / name, package.parent / name)
    (package / "__init__.py").touch()
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("PYTHON", "ANSIBLE_"))}

    for value in (1, 22):
        (package / "example.py").write_text(f"VALUE = {value}\n")
        assert int(subprocess.check_output([sys.executable, "-c", SCRIPT, tmp_path], env=environment)) == value
        assert list(package.glob("__pycache__/example.*.pyc"))
