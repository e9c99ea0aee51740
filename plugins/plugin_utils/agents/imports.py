# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Find the collection code that an agent or helper command imports, directly or transitively. No I/O.

The code is parsed, never run: https://docs.python.org/3/library/ast.html .
"""

from __future__ import annotations

import ast
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cache

from ...module_utils.errors import OperationError

# The collection's import prefix and the location of its shared code.
NAMESPACE = ("ansible_collections", "holdfast", "persistence")
SHARED = "plugins/module_utils/"
PACKAGE = "__init__.py"
# Calls that import modules dynamically.
DYNAMIC_IMPORT = re.compile(r"\bimport_module\(|\b__import__\(")
# The start of a top-level function or class, as the formatter writes it.
DEFINITION = re.compile(r"\n\n\n(?=def |class |@)")


def build_import_error(path: str, found: str, remedy: str) -> OperationError:
    """Build the error for code that cannot be deployed to a host. found describes the problem with the file at path."""
    return OperationError(f"{path} {found}", f"{remedy}. Nothing was changed.")


@dataclass(frozen=True)
class ScriptDependencies:
    """A set of dependencies. files maps collection paths to source code; external_modules has the top-level external module names."""

    files: dict[str, str]
    external_modules: frozenset[str]


@dataclass(frozen=True)
class ImportedName:
    """A single import. name is empty if the module itself is imported."""

    module: str
    name: str = ""


@cache
def parse_imports(path: str, text: str) -> list[ImportedName]:
    """Return all runtime imports at any nesting level, excluding those used only for type checking.

    Raises OperationError for a dynamic import.
    """
    if DYNAMIC_IMPORT.search(text):
        raise build_import_error(path, "uses a dynamic import", "Use an import statement")
    found = []
    # Every run parses all the agents' code, and most of it follows the last import.
    rest = DEFINITION.search(text, max(text.rfind("import"), 0))
    waiting: list[ast.stmt] = list(reversed(ast.parse(text[: rest.start()] if rest else text, path).body))
    while waiting:
        node = waiting.pop()
        if isinstance(node, ast.Import):
            found += [ImportedName(alias.name) for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            found += [ImportedName(_resolve_relative_import(node, path), alias.name) for alias in node.names]
        else:
            waiting += reversed(list(_list_nested_statements(node)))
    return found


def _list_nested_statements(node: ast.stmt) -> Iterator[ast.stmt]:
    """Yield the nested statements, except those under `if TYPE_CHECKING`."""
    checking = isinstance(node, ast.If) and _get_unqualified_name(node.test) == "TYPE_CHECKING"
    yield from () if checking else getattr(node, "body", ())
    for part in (*getattr(node, "handlers", ()), *getattr(node, "cases", ())):
        yield from part.body
    yield from getattr(node, "orelse", ())
    yield from getattr(node, "finalbody", ())


def _get_unqualified_name(node: ast.expr) -> str:
    return node.attr if isinstance(node, ast.Attribute) else node.id if isinstance(node, ast.Name) else ""


def _resolve_relative_import(node: ast.ImportFrom, path: str) -> str:
    """Return the absolute module name in `from MODULE import ...`, resolving relative imports."""
    if not node.level:
        return node.module or ""
    package = [*NAMESPACE, *path.split("/")[:-1]]
    return ".".join([*package[: len(package) + 1 - node.level], *filter(None, [node.module])])


def find_script_dependencies(path: str, read: Callable[[str], str | None]) -> ScriptDependencies:
    """Return a script's transitive dependencies, excluding the script itself.

    path is relative to the collection root. read returns the content of a collection file, or None if it does not exist.
    Raises OperationError.
    """
    text = read(path)
    if text is None:
        raise build_import_error(path, "does not exist", "Correct the name, or add the file")
    files: dict[str, str] = {}
    external: set[str] = set()
    waiting = [(path, text)]
    while waiting:
        source, content = waiting.pop()
        for imported in parse_imports(source, content):
            top = imported.module.partition(".")[0]
            if top == "ansible":
                raise build_import_error(
                    source,
                    f"imports Ansible, which is not available to {path} on managed hosts",
                    "Move the required code to a separate file",
                )
            if top != NAMESPACE[0]:
                external.add(top)
                continue
            for needed in _list_imported_files(imported, source, read):
                if needed not in files:
                    files[needed] = read(needed) or ""
                    waiting.append((needed, files[needed]))
    return ScriptDependencies(dict(sorted(files.items())), frozenset(external))


def _list_imported_files(imported: ImportedName, source: str, read: Callable[[str], str | None]) -> list[str]:
    """Return the files loaded by an import: the module or package, its parent packages, and any imported submodule."""
    parts = tuple(imported.module.split("."))
    inside = "/".join(parts[len(NAMESPACE) :])
    if parts[: len(NAMESPACE)] != NAMESPACE or not f"{inside}/".startswith(SHARED):
        raise build_import_error(
            source, f"imports {imported.module}, which cannot be deployed to managed hosts", f"Import from {SHARED}"
        )
    found = _find_module_file(inside, read)
    # A name imported from a package is either a submodule or defined in its __init__.py.
    below = (
        _find_module_file(f"{inside}/{imported.name}", read)
        if imported.name and not (found or "").endswith(f"{inside}.py")
        else None
    )
    if found is None and below is None:
        name = ".".join(filter(None, (imported.module, imported.name)))
        raise build_import_error(
            source, f"imports {name}, which does not exist in the collection", "Correct the import"
        )
    directories = inside.split("/")
    above = ["/".join([*directories[:count], PACKAGE]) for count in range(1, len(directories) + 1)]
    return [file for file in (*above, found, below) if file is not None and read(file) is not None]


def _find_module_file(inside: str, read: Callable[[str], str | None]) -> str | None:
    return next((file for file in (f"{inside}.py", f"{inside}/{PACKAGE}") if read(file) is not None), None)
