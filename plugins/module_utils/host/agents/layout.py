# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Installation paths, launchers and version files for agents and commands. No I/O."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping

LIBRARY = "/usr/local/lib/holdfast"
DIRECTORY = f"{LIBRARY}/programs"
# Use the system interpreter, which has psycopg2 and yaml. -I prevents imports through the environment or the working directory.
INTERPRETER = ("/usr/bin/python3", "-I")
VERSION = "VERSION"

MAIN_TEMPLATE = '''# Written by Ansible (holdfast.persistence).
"""Start {name}, or tell its version."""

import os
import sys

if sys.argv[1:] == ["--version"]:
    with open(os.path.join(os.path.dirname(__file__), "VERSION"), encoding="utf-8") as stream:
        print("{name}", stream.read().strip())
    sys.exit()

from {module} import main

sys.exit(main())
'''

LAUNCHER_TEMPLATE = '''#!/usr/bin/python3 -I
# Written by Ansible (holdfast.persistence).
"""Become {name}."""

import os
import sys

os.execv({words[0]!r}, [*{words!r}, *sys.argv[1:]])
'''


def get_install_path(name: str) -> str:
    """Return a program's directory, which can be run directly with `python3 -I DIRECTORY`."""
    return f"{DIRECTORY}/{name}"


def build_start_command(name: str) -> list[str]:
    """Return the command line that starts a program."""
    return [*INTERPRETER, get_install_path(name)]


def to_module_name(name: str) -> str:
    """Return the name of the module that defines a program's `main`."""
    return name.replace("-", "_")


def render_main_module(name: str) -> str:
    """Return the contents of a program's `__main__.py`."""
    return MAIN_TEMPLATE.format(name=name, module=to_module_name(name))


def render_launcher_script(name: str) -> str:
    """Return a launcher script, which can be executed directly or passed to python3."""
    return LAUNCHER_TEMPLATE.format(name=name, words=build_start_command(name))


def compute_helper_digest(files: Mapping[str, str]) -> str:
    """Return a digest of a program's relative paths and file contents, excluding VERSION."""
    found = hashlib.sha256()
    for path, content in sorted(files.items()):
        if path != VERSION:
            found.update(f"{path}\0{len(content.encode())}\0{content}".encode())
    return found.hexdigest()


def render_version_file(version: str, files: Mapping[str, str]) -> str:
    """Return the contents of VERSION: the collection version and a digest that identifies the build."""
    return f"{version} {compute_helper_digest(files)[:12]}\n"
