# SPDX-License-Identifier: Apache-2.0
"""The layers of the code in plugins/, and the static analysis that tests use to enforce them.

Run `PYTHONPATH=tests python -m support.architecture` to print the package table for docs/development.md.
"""

from __future__ import annotations

import ast
import graphlib
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from support import ROOT

PACKAGE = "ansible_collections.holdfast.persistence.plugins."
UTILS = "module_utils"
# From the top down. A package may import only from its own layer and from those below, and never in a cycle.
LAYERS = {
    "controller": {"action", "callback", "doc_fragments", "filter", "lookup", "plugin_utils"},
    "modules": {"modules"},
    "features": {
        "events",
        "failover_drill",
        "fast_failover",
        "monitoring",
        "postgresql_import",
        "postgresql_upgrade",
        "valkey_import",
    },
    "backup": {"backup"},
    "engines": {"etcd", "haproxy", "patroni", "pgbackrest", "pgbouncer", "postgresql", "valkey"},
    "host primitives": {"host", "bytecode", "errors", "formatting", "health", "module_runner", "reserved_users"},
}
# Importing one of these means that a file accesses a host, another process or a clock.
IO_MODULES = frozenset(
    {
        "ansible",
        "asyncio",
        "azure",
        "concurrent",
        "ctypes",
        "fcntl",
        "getpass",
        "glob",
        "grp",
        "http",
        "importlib",
        "multiprocessing",
    }
    | {
        "os",
        "psycopg",
        "psycopg2",
        "pwd",
        "redis",
        "select",
        "selectors",
        "shutil",
        "signal",
        "socket",
        "socketserver",
        "ssl",
    }
    | {"subprocess", "tempfile", "threading", "time", "urllib", "valkey", "yaml"}
)
# The parts of those modules that perform no I/O.
PURE_NAMES = frozenset(
    {
        "os.path",
        "urllib.parse",
        "threading.Lock",
        "ssl.PEM_FOOTER",
        "ssl.PEM_HEADER",
        "ssl.PEM_cert_to_DER_cert",
        "ssl.cert_time_to_seconds",
    }
    | {"yaml.YAMLError", "yaml.safe_load"}
    | {"ansible.module_utils.common.arg_spec", "ansible.module_utils.errors"}
)
# Calls that access a clock or a file, whichever module they come from.
IO_CALLS = frozenset(
    ("open", "print", "input", "now", "utcnow", "today", "read_text", "write_text", "read_bytes", "write_bytes")
)
PURE = "No I/O."


@dataclass(frozen=True)
class Source:
    """One file. name: its path below plugins, without suffix, such as module_utils/valkey/slot_planner."""

    path: Path
    name: str

    @cached_property
    def text(self) -> str:
        """The file's content."""
        return self.path.read_text(encoding="utf-8")

    @cached_property
    def tree(self) -> ast.Module:
        """The file's syntax tree."""
        return ast.parse(self.text, str(self.path))

    @property
    def directory(self) -> str:
        """The file's directory, such as module_utils/backup/valkey."""
        return self.name.rpartition("/")[0]

    @property
    def package(self) -> str:
        """The top-level package, such as module_utils/backup, which includes its subdirectories. A loose file is its own package."""
        return "/".join(self.name.split("/")[:2])

    @property
    def layer(self) -> int:
        """The position in LAYERS. Raises LookupError if the package is not declared there."""
        kind, name = self.package.split("/")
        for position, packages in enumerate(LAYERS.values()):
            if (name if kind == UTILS else kind) in packages:
                return position
        raise LookupError(f"Add {self.package} to LAYERS in {__file__}")

    @property
    def is_declared_pure(self) -> bool:
        """Whether the docstring says that the file performs no I/O."""
        return PURE in (ast.get_docstring(self.tree) or "")

    @cached_property
    def classes(self) -> list[ast.ClassDef]:
        """The classes that the file defines."""
        return [node for node in ast.walk(self.tree) if isinstance(node, ast.ClassDef)]

    @cached_property
    def references(self) -> list[ast.Import | ast.ImportFrom | ast.Call]:
        """The file's imports and calls. They are cached because each file is searched again for every file that depends on it."""
        return [node for node in ast.walk(self.tree) if isinstance(node, (ast.Import, ast.ImportFrom, ast.Call))]

    def find_imports(self, names: Mapping[str, Source]) -> set[str]:
        """Return the names of the collection's files that it imports."""
        found = set()
        for node in self.references:
            if isinstance(node, ast.ImportFrom) and (node.level or (node.module or "").startswith(PACKAGE)):
                package = self.name.split("/")[: -node.level] if node.level else []
                module = "/".join([*package, *filter(None, (node.module or "").removeprefix(PACKAGE).split("."))])
                found |= {module if module in names else f"{module}/{alias.name}" for alias in node.names}
        return found

    def find_io(self) -> set[str]:
        """Return the imports and calls that perform I/O."""
        found = set()
        for node in self.references:
            modules: list[str] = []
            if isinstance(node, ast.Import):
                modules = [alias.name for alias in node.names]
            elif isinstance(node, ast.ImportFrom) and not node.level and node.module not in PURE_NAMES:
                modules = [f"{node.module}.{alias.name}" for alias in node.names]
            elif isinstance(node, ast.Call):
                name = node.func.attr if isinstance(node.func, ast.Attribute) else getattr(node.func, "id", "")
                found |= {f"{name}()"} & {f"{call}()" for call in IO_CALLS}
            found |= {name for name in modules if name not in PURE_NAMES and name.split(".")[0] in IO_MODULES}
        return found


def read_sources(root: Path = ROOT) -> dict[str, Source]:
    """Return all Python files in plugins/, by name."""
    directory = root / "plugins"
    found = (
        Source(path, path.relative_to(directory).with_suffix("").as_posix()) for path in sorted(directory.rglob("*.py"))
    )
    return {source.name: source for source in found}


def read_agents(root: Path = ROOT) -> list[Source]:
    """Return the agents that roles install on hosts."""
    paths = sorted([*root.glob("roles/*/files/*.py"), *root.glob("roles/*/files/*/*.py")])
    return [Source(path, path.relative_to(root).with_suffix("").as_posix()) for path in paths]


def find_transitive_imports(name: str, files: Mapping[str, Source]) -> set[str]:
    """Return the files that a file imports, directly or indirectly."""
    found: set[str] = set()
    todo = [name]
    while todo:
        for other in files[todo.pop()].find_imports(files) - found:
            found.add(other)
            todo.append(other)
    return found


def find_upward_imports(files: Mapping[str, Source]) -> list[tuple[str, str]]:
    """Return (importer, imported) for each import from a higher layer."""
    pairs = ((source, files[name]) for source in files.values() for name in source.find_imports(files))
    return sorted((source.name, target.name) for source, target in pairs if target.layer < source.layer)


def find_import_cycle(files: Mapping[str, Source], group_by: Callable[[Source], str]) -> set[str]:
    """Return the groups of files, such as packages, that form one import cycle, or an empty set if there is none."""
    graph: dict[str, set[str]] = defaultdict(set)
    for source in files.values():
        graph[group_by(source)] |= {group_by(files[name]) for name in source.find_imports(files)} - {group_by(source)}
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        return set(error.args[1])
    return set()


def find_exception_classes(files: Iterable[Source]) -> list[tuple[Source, ast.ClassDef]]:
    """Return the classes that derive from an exception."""
    found = []
    for source in files:
        for node in source.classes:
            bases = [ast.unparse(base).rpartition(".")[2] for base in node.bases]
            if any(base.endswith(("Error", "Exception")) for base in bases):
                found.append((source, node))
    return found


def find_undeclared_pure_files(files: Mapping[str, Source]) -> list[str]:
    """Return the files of module_utils that perform no I/O, even through their imports, but do not say so."""
    shared = [
        source for source in files.values() if source.name.startswith(UTILS) and source.path.name != "__init__.py"
    ]
    return [
        source.name
        for source in shared
        if not source.is_declared_pure
        and not any(files[name].find_io() for name in {source.name} | find_transitive_imports(source.name, files))
    ]


def count_lines(node: ast.ClassDef) -> int:
    """Return the length of a class in lines."""
    return (node.end_lineno or node.lineno) - node.lineno + 1


def render_package_table(files: Mapping[str, Source]) -> list[str]:
    """Return the rows of the shared package table in docs/development.md, from the first line of each `__init__.py`."""
    summaries = {
        source.directory: (ast.get_docstring(source.tree) or "").partition("\n")[0]
        for source in files.values()
        if source.path.name == "__init__.py" and "/" in source.directory
    }
    return [f"| `plugins/{directory}/` | {summary} |" for directory, summary in sorted(summaries.items())]


if __name__ == "__main__":
    print("\n".join(render_package_table(read_sources())))
