# SPDX-License-Identifier: Apache-2.0
"""The version matrix: each ansible-core release that `make test` does not use, with its own Debian release and connection type.

Every release runs the tests that depend on Ansible and need no server, then deploys and verifies a cluster.
The newest also runs sanity and restores a database. Its hosts run Debian 13 and resemble Ubuntu 26.04.
Each release has a virtual environment in .cache/ansible-core, which is reused until its requirements change.
The output of each part is saved alongside it. Select with -k, for example -k "2.22 and unit".
"""

from __future__ import annotations

import os
import re
import secrets
import shutil
import subprocess
import tempfile
import zipfile
from dataclasses import replace
from pathlib import Path

import pytest
import yaml
from support import backups, playbook
from support.ansible_releases import RELEASES, Release
from support.interpreters import find_python
from support.lab import Lab
from support.snapshots import BARE, Snapshot
from support.workload import assert_rejected

ROOT = Path(__file__).resolve().parents[2]
CACHE = ROOT / ".cache/ansible-core"
TAIL_LINES = 40
PYTEST = ("python", "-m", "pytest")
# A unit test depends on the release if it imports Ansible or a plugin, or runs one of Ansible's programs.
USES_ANSIBLE = re.compile(
    r"^\s*(from|import) ansible[.\s]|plugins\.(action|callback|filter|lookup|modules)\b|ansible-(playbook|inventory|doc)\b",
    re.MULTILINE,
)
UNIT_TESTS = [
    str(path.relative_to(ROOT))
    for path in sorted(ROOT.glob("tests/unit/**/test_*.py"))
    if path.parent.name == "plugins" or USES_ANSIBLE.search(path.read_text(encoding="utf-8"))
]
PARTS = {
    "unit": (*PYTEST, "--numprocesses=auto", "--dist=loadfile", *UNIT_TESTS),
    # The installation test creates its own environment, so its result is the same under every release.
    "packaging": (*PYTEST, "tests/packaging", "--ignore", "tests/packaging/test_install.py"),
    # The module tests that start no server.
    "module": (*PYTEST, "tests/module/patroni/test_patroni.py", "tests/module/pgbackrest/test_data_directories.py"),
}
# The sanity tests that load the collection with ansible-core's own code. The others check style, and `make e2e` runs them.
SANITY_TESTS = ("ansible-doc", "import", "runtime-metadata", "validate-modules")
# Development requirements that depend on a particular ansible-core, or only check style.
EXCLUDED = {"ansible", "ansible-core", "ansible-lint", "molecule", "molecule-plugins", "mypy", "ruff", "yamllint"}
# Tests parse the output of the ansible.posix.json callback, and reach hosts through Docker.
TEST_COLLECTIONS = ("ansible.posix", "community.docker")
# The two differences that Debian can show. sudo-rs 0.2.5 does not know the lab's umask setting.
IMITATE_UBUNTU = """set -e
apt-get -qq update
apt-get -qq install sudo-rs
ln --symbolic /usr/bin/sudo-rs /usr/local/bin/sudo
sed --in-place /^Defaults/d /etc/sudoers.d/lab
printf 'PRETTY_NAME="Ubuntu 26.04 LTS"\\nID=ubuntu\\nID_LIKE=debian\\nVERSION_ID=26.04\\nVERSION_CODENAME=resolute\\n' > /etc/os-release
"""


def requirements(release: Release) -> list[str]:
    """Return the newest patch version of a release, and the development requirements."""
    lines = (ROOT / "requirements-dev.txt").read_text(encoding="utf-8").splitlines()
    pins = [line for line in lines if line and not line.startswith("#")]
    return [f"ansible-core=={release.core}.*", *(pin for pin in pins if re.split(r"[\[=]", pin)[0] not in EXCLUDED)]


def collections() -> list[str]:
    """Return the names of the collections that the playbooks and the tests use."""
    return [*yaml.safe_load((ROOT / "galaxy.yml").read_text(encoding="utf-8"))["dependencies"], *TEST_COLLECTIONS]


def create_environment(release: Release, python: Path, directory: Path) -> None:
    """Create a virtual environment with ansible-core and the required collections of the `ansible` package."""
    subprocess.run([python, "-m", "venv", directory], check=True)
    pip = [str(directory / "bin/python"), "-m", "pip", "--quiet", "--disable-pip-version-check"]
    subprocess.run([*pip, "install", "--no-compile", *requirements(release)], check=True)
    # The complete package has 20,000 files.
    prefixes = tuple(f"ansible_collections/{name.replace('.', '/')}/" for name in collections())
    with tempfile.TemporaryDirectory() as wheels:
        subprocess.run([*pip, "download", "--no-deps", "--dest", wheels, f"ansible=={release.package}.*"], check=True)
        (wheel,) = Path(wheels).iterdir()
        with zipfile.ZipFile(wheel) as archive:
            members = [name for name in archive.namelist() if name.startswith(prefixes)]
            archive.extractall(directory / f"lib/python{release.python}/site-packages", members)


@pytest.fixture(scope="module", params=RELEASES, ids=lambda release: release.core)
def venv(request: pytest.FixtureRequest) -> Path:
    """The virtual environment of a release."""
    release: Release = request.param
    python = find_python(release.python)
    assert python, f"Python {release.python} not found. Install python{release.python}-venv, pyenv or micromamba."
    directory = CACHE / release.core
    stamp = directory / "contents.txt"
    contents = "\n".join([str(python), f"ansible {release.package}", *collections(), *requirements(release)])
    if not stamp.exists() or stamp.read_text(encoding="utf-8") != contents:
        if directory.exists():
            shutil.rmtree(directory)
        create_environment(release, python, directory)
        stamp.write_text(contents, encoding="utf-8")
    return directory


def run_part(venv: Path, part: str, command: tuple[str, ...]) -> None:
    """Run a command in a release's environment, and assert that it succeeds."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("ANSIBLE_", "PYTEST_"))}
    environment |= {"ANSIBLE_CONFIG": str(ROOT / "ansible.cfg"), "PATH": f"{venv / 'bin'}:{os.environ['PATH']}"}
    log = CACHE / f"{venv.name}-{part}.log"
    with log.open("wb") as stream:
        result = subprocess.run(
            command, cwd=ROOT, env=environment, stdout=stream, stderr=subprocess.STDOUT, check=False
        )
    tail = "\n".join(log.read_text(encoding="utf-8", errors="replace").splitlines()[-TAIL_LINES:])
    assert result.returncode == 0, f"{tail}\nComplete output: {log}"


@pytest.mark.parametrize("part", PARTS)
def test_release(venv: Path, part: str) -> None:
    run_part(venv, part, PARTS[part])


@pytest.mark.parametrize("venv", RELEASES[-1:], indirect=True, ids=lambda release: release.core)
def test_sanity(venv: Path) -> None:
    run_part(venv, "sanity", ("tools/sanity", *(f"--test={name}" for name in SANITY_TESTS)))


def describe_hosts(release: Release) -> Snapshot:
    """Return the snapshot of bare hosts with a release's Debian suite and connection type."""
    environment = {"HOLDFAST_SUITE": release.suite, "HOLDFAST_LAB_CONNECTION": release.connection}
    return replace(BARE, name=f"bare-{release.suite}-{release.connection}", environment=environment)


def run_molecule_scenario(venv: Path, lab: Lab) -> list[playbook.PlaybookRun]:
    """Deploy twice and verify. The steps run without Molecule itself, because its Docker driver sets the connection of each host."""
    runs = [lab.play("molecule/default/converge.yml", "--diff") for _run in range(2)]
    assert runs[-1].changes == {}
    # The verifier also searches files, process lists and journals for secrets.
    run_part(venv, "verify", (*PYTEST, "molecule/default/tests"))
    return runs


@pytest.mark.parametrize(
    "venv",
    [pytest.param(release, marks=pytest.mark.snapshot(describe_hosts(release))) for release in RELEASES[:-1]],
    indirect=True,
    ids=lambda release: f"{release.core}-{release.suite}-{release.connection}",
)
def test_molecule_scenario(venv: Path, lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(playbook, "BIN", venv / "bin")
    run_molecule_scenario(venv, lab)


@pytest.fixture
def ubuntu_hosts(lab: Lab) -> None:
    for host in lab.all_hosts.values():
        host.check_output(IMITATE_UBUNTU)


@pytest.mark.snapshot(describe_hosts(RELEASES[-1]))
@pytest.mark.usefixtures("ubuntu_hosts")
@pytest.mark.parametrize("venv", RELEASES[-1:], indirect=True, ids=lambda release: release.core)
def test_ubuntu_requires_the_latest_release_and_an_opt_in(
    venv: Path, lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert_rejected(lab, "use ansible-core 2.22", "site")
    monkeypatch.setattr(playbook, "BIN", venv / "bin")
    assert_rejected(lab, "Set host_allow_untested_os to true", "preflight")


@pytest.mark.snapshot(describe_hosts(RELEASES[-1]))
@pytest.mark.usefixtures("ubuntu_hosts")
@pytest.mark.parametrize("venv", RELEASES[-1:], indirect=True, ids=lambda release: release.core)
def test_molecule_scenario_and_restore_over_ssh_leak_no_secret(
    venv: Path, lab: Lab, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(playbook, "BIN", venv / "bin")
    inventory = tmp_path / "ubuntu.yml"
    inventory.write_text(
        "all: {vars: {host_allow_untested_os: true, cluster_postgresql_version: 17, ansible_ssh_use_tty: false}}"
    )
    lab = lab.including(inventory)
    runs = run_molecule_scenario(venv, lab)

    lab.sql("CREATE TABLE sample_rows AS SELECT generate_series(1, 1000) AS id", "orderdb")
    backups.run(lab, *backups.build_job_arguments("logical", databases=["orderdb"], source="primary"))
    # An extra variable overrides the generated password, so the test knows what to search for.
    password = secrets.token_hex(20)
    runs.append(
        lab.play("restore_logical", restore_database="orderdb", restore_into="copy", __restorer_password=password)
    )
    assert lab.sql("SELECT count(*) FROM sample_rows", "copy") == "1000"

    # Masking must not hide addresses or names, and a masked secret would mean that older releases print it.
    runs += [lab.play(name) for name in ("status", "check")]
    assert [line for done in runs for line in done.stdout.splitlines() if "$REDACTED$" in line][:10] == []

    known = {path.name: lab.secret(path.name) for path in lab.exported.glob("[!.]*") if path.is_file()}
    known["restorer"] = password
    logs = {f"playbook {number}": done.stdout + done.stderr for number, done in enumerate(runs, start=1)}
    for name, host in lab.all_hosts.items():
        logs[name] = host.check_output("journalctl --no-pager --output=cat")
        assert "Invoked with" in logs[name]
        assert host.run(f"grep -rl {password} /var/log /etc /root /home /tmp").stdout == ""
    assert [(name, source) for name, value in known.items() for source, text in logs.items() if value in text] == []
