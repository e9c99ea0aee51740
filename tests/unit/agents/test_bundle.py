# SPDX-License-Identifier: Apache-2.0
"""Test that each bundled program is declared once, ships exactly the modules it imports, and is self-contained."""

from __future__ import annotations

import ast
import configparser
import re
import subprocess
import sys
from functools import cache
from pathlib import Path
from typing import Any

import pytest
import yaml
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents import layout
from ansible_collections.holdfast.persistence.plugins.plugin_utils.agents import bundle
from support.plans import plan

ROOT = Path(__file__).resolve().parents[3]
SOURCES = {path.stem.replace("_", "-"): path for path in sorted(ROOT.glob("roles/*/files/*.py"))}
# By what a program imports: the packages of which one brings it. Patroni itself needs yaml.
PACKAGES = {
    "yaml": {"python3-yaml", "patroni"},
    # One of the two drivers, whichever is there.
    "psycopg": {"python3-psycopg", "python3-psycopg2"},
    "psycopg2": {"python3-psycopg2"},
    "valkey": {"python3-redis", "python3-valkey"},
    "redis": {"python3-redis"},
    "boto3": {"python3-boto3"},
    "botocore": {"python3-boto3"},
}
# The hosts on which each role's packages are installed. Checks that run on all hosts query Valkey only on Valkey hosts.
TIERS = {
    "backup": ("backup", "object_lock"),
    "haproxy": ("balancer",),
    "monitoring": ("exporters", "valkey"),
    "patroni": ("postgresql",),
    "pgbackrest": ("postgresql",),
    "pgbouncer": ("balancer",),
}
# Modules of 3.11 that 3.12 to 3.14 lack (PEP 594, PEP 632, and asynchat, asyncore, imp and smtpd of 3.12).
GONE = frozenset(
    [
        "aifc",
        "asynchat",
        "asyncore",
        "audioop",
        "cgi",
        "cgitb",
        "chunk",
        "crypt",
        "distutils",
        "imghdr",
        "imp",
        "lib2to3",
        "mailcap",
        "msilib",
        "nis",
        "nntplib",
        "ossaudiodev",
        "pipes",
        "smtpd",
        "sndhdr",
        "spwd",
        "sunau",
        "telnetlib",
        "uu",
        "xdrlib",
    ]
)
STARTED = "import sys\nsys.path[:0] = [{directory!r}, {stubs!r}]\nimport {module}\nassert callable({module}.main)\n"
LOADED = """
own = sorted(name for name in sys.modules if name.startswith("ansible"))
assert all(name.startswith("ansible_collections") for name in own), own
print(*(sys.modules[name].__file__ or "" for name in own if hasattr(sys.modules[name], "__file__")), sep="\\n")
"""


@cache
def list_declared_agents() -> dict[str, tuple[str, dict[str, Any]]]:
    """Every program that a role declares, with the role."""
    groups = {name: ["db1"] for name in ("etcd", "postgresql", "balancer", "valkey", "backup", "monitoring")}
    return {
        program["name"]: (role, program)
        for role, section in plan(groups=groups).items()
        if isinstance(section, dict)
        for program in [*section.get("programs", ()), *(section[key] for key in section if key.endswith("_program"))]
        if isinstance(program, dict)
    }


def write_bundle(name: str, directory: Path) -> Path:
    """Write a program as on a host."""
    for relative, text in bundle.build_bundle(name).items():
        path = directory / name / relative
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    return directory / name


def run_python(*words: str | Path) -> subprocess.CompletedProcess[str]:
    """Run Python as units do, and without any installed package."""
    return subprocess.run(
        [sys.executable, "-I", "-S", "-B", *words], capture_output=True, text=True, timeout=300, check=False
    )


def test_every_agent_is_declared_by_its_role() -> None:
    assert {name: role for name, (role, _program) in list_declared_agents().items()} == {
        name: path.parts[-3] for name, path in SOURCES.items()
    }


@pytest.mark.parametrize("name", SOURCES)
def test_agent_starts_with_only_its_own_directory(name: str, tmp_path: Path) -> None:
    directory = write_bundle(name, tmp_path)
    reported = run_python(directory, "--version")
    assert (
        reported.stdout
        == f"{name} {bundle.read_collection_version()} {layout.compute_helper_digest(bundle.build_bundle(name))[:12]}\n"
    ), reported.stderr
    stubs = tmp_path / "stubs"
    for package in PACKAGES:
        (stubs / package).mkdir(parents=True)
        (stubs / package / "__init__.py").touch()
    code = STARTED.format(directory=str(directory), stubs=str(stubs), module=layout.to_module_name(name)) + LOADED
    done = run_python("-c", code)
    assert done.returncode == 0, done.stderr
    assert all(line.startswith(f"{directory}/") for line in done.stdout.split())


@pytest.mark.parametrize("name", SOURCES)
def test_external_imports_are_installed_on_the_hosts(name: str) -> None:
    outside = bundle.find_agent_dependencies(name).external_modules
    assert not outside & GONE
    packages = outside - sys.stdlib_module_names
    assert packages <= set(PACKAGES)
    role = SOURCES[name].parts[-3]
    constants = yaml.safe_load((ROOT / "roles/cluster/vars/main.yml").read_text())
    for platform in constants["cluster_platforms"].values():
        sets = {**constants["cluster_packages"], **platform.get("packages", {})}
        there = {package for tier in TIERS.get(role, (role,)) for package in sets[tier]}
        assert [package for package in packages if not PACKAGES[package] & there] == []


@pytest.mark.untraced
@pytest.mark.parametrize("name", SOURCES)
def test_code_supports_the_oldest_python_and_is_imported_at_startup(name: str) -> None:
    for relative, text in bundle.build_bundle(name).items():
        if relative.endswith(".py"):
            tree = ast.parse(text, relative, feature_version=(3, 11))
            # A running program must not load code from the new version after its directory is replaced.
            late = [node for node in ast.walk(tree) if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef))]
            inner = [each for node in late for each in ast.walk(node) if isinstance(each, (ast.Import, ast.ImportFrom))]
            assert [ast.unparse(each) for each in inner if "holdfast" in ast.unparse(each)] == []


@pytest.mark.parametrize("name", [name for name in SOURCES if bundle.read_unit_files(name)])
def test_unit_files_are_consistent(name: str) -> None:
    role, program = list_declared_agents()[name]
    units = bundle.read_unit_files(name)
    assert f"{name}.service" in units
    for unit, text in units.items():
        licence, shape = text.split("\n", 1)
        assert licence.startswith("# SPDX-License-Identifier: "), unit
        assert shape.startswith(f"# Written by Ansible (holdfast.persistence.{role}).\n[Unit]\nDescription="), unit
    parsed = configparser.ConfigParser(strict=False, interpolation=None)
    parsed.optionxform = str  # type: ignore[assignment, method-assign]
    parsed.read_string(units[f"{name}.service"])
    assert parsed["Service"]["ExecStart"] == " ".join(layout.build_start_command(name))
    for file in program.get("files", ()):
        if f"/{name}.service.d/" in file["path"]:
            parsed.read_string("\n".join(file["lines"]))
    assert parsed["Service"].get("User", "root") == program.get("user", "root")
    # What starts it at boot, and nothing else.
    assert [unit for unit, text in units.items() if "[Install]" in text] == [next(iter(units))]


@pytest.mark.parametrize(
    "name", [name for name, (_role, program) in list_declared_agents().items() if "settings" in program]
)
def test_agent_reads_the_settings_that_are_written(name: str) -> None:
    _role, program = list_declared_agents()[name]
    path = program.get("settings_file", f"/etc/holdfast/{name}.json")
    texts = [SOURCES[name].read_text(), *bundle.find_agent_dependencies(name).files.values()]
    assert any(f'"{path}"' in text for text in texts)


def test_imports_are_not_listed_manually() -> None:
    files = [path for directory in ("roles", "playbooks") for path in (ROOT / directory).rglob("*.y*ml")]
    assert [path for path in files if re.search(r"module_utils|ansible_collections", path.read_text())] == []


def test_launcher_executes_the_agent() -> None:
    text = layout.render_launcher_script("holdfast-backup")
    words = ["/usr/bin/python3", "-I", "/usr/local/lib/holdfast/programs/holdfast-backup"]
    assert text.startswith("#!/usr/bin/python3 -I\n")
    assert ast.unparse(ast.parse(text).body[-1]) == f"os.execv('/usr/bin/python3', [*{words!r}, *sys.argv[1:]])"


def test_installed_collection_reads_its_version_from_the_manifest(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        bundle, "read_collection_file", {"MANIFEST.json": '{"collection_info": {"version": "7.8.9"}}'}.get
    )
    assert bundle.read_collection_version.__wrapped__() == "7.8.9"
