# SPDX-License-Identifier: Apache-2.0
"""The installed collection, run by an unprivileged user over SSH, with a sudo password.

The hosts have a nondefault SSH port, host names that differ from the inventory's and resolve to 127.0.1.1, a time zone other than
UTC, and a umask of 077 under sudo. The user has the same umask, a minimal ansible.cfg, and no sudo rights on the controller.
"""

from __future__ import annotations

import dataclasses
import functools
import json
import os
import re
import shutil
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import yaml
from support import BIN, INVENTORIES, INVENTORY, ROOT, documented_commands, packages, playbook
from support.lab import Lab, eventually
from support.playbook import PlaybookRun
from support.readiness import retry, wait_for_postgresql, wait_for_valkey
from support.secret_store import read_lab_passphrase
from support.snapshots import Snapshot, create_hosts, wait_until_booted

FOREIGN = INVENTORIES / "foreign"
# As FOREIGN sets them.
POSTGRESQL_PORT, READ_WRITE_PORT, SYNCHRONOUS_PORT = 25432, 15000, 5002
# The user keeps one capability, which it needs to read the Python installation wherever that is.
UNPRIVILEGED = [
    *("setpriv", "--reuid", "nobody", "--regid", "nogroup", "--clear-groups", "--no-new-privs"),
    *("--inh-caps", "+dac_read_search", "--ambient-caps", "+dac_read_search"),
    *("--bounding-set", "-all,+dac_read_search"),
]
# Two groups, because some settings mask others: the free strategy needs several forks, and the fact cache needs smart gathering.
ANSIBLE_SETTINGS = {
    "free-strategy": [
        "strategy = ansible.builtin.free",
        "ansible_managed = written by {uid} on {host} at %Y-%m-%d %H:%M:%S",
        "gathering = smart",
        "fact_caching = ansible.builtin.jsonfile",
        "fact_caching_connection = facts",
        "fact_caching_timeout = 0",
        "hash_behaviour = merge",
        "jinja2_native = true",
    ],
    "one-fork": ["forks = 1", "gathering = explicit", "inject_facts_as_vars = false", "any_errors_fatal = true"],
}
REJECTIONS = re.compile(
    r"Nothing (was|is) (changed|done|backed|restored|written)|[Nn]o host was changed"
    r"|Archive \S+ was not found|Schema \S+ does not exist|mapping, does not exist|there is no "
)
# Other lab tests run these playbooks in check mode, or they are read-only and run below.
CHECKED_ELSEWHERE = {"check", "destroy", "reboot", "restore_postgresql", "site", "status", "switchover", "update"}
# The simplest command of each other playbook. tests/unit/docs/test_commands.py validates all commands.
COMMANDS = {
    one.playbook: one
    for one in sorted(documented_commands.list_commands(), key=lambda one: len(one.variables), reverse=True)
    if one.playbook not in CHECKED_ELSEWHERE
}


class Operator:
    """A user whose home directory holds an inventory, the secrets and the installed collection.

    The home directory is inside the lab's, so snapshots include it. `lab` is the lab with this user's secrets.
    """

    def __init__(self, lab: Lab) -> None:
        packages.require("ssh=openssh-client")
        self.home = lab.directory / "operator"
        self.lab = dataclasses.replace(lab, directory=self.home, secrets=self.home / "secrets")

    def run(self, program: str, *arguments: str | Path, **environment: str) -> PlaybookRun:
        """Run a program from the virtual environment as the user, in the home directory."""
        shell = ["sh", "-euc", 'umask 077; exec "$@"', "sh", str(BIN / program), *map(str, arguments)]
        variables = {
            "PATH": f"{BIN}:/usr/bin:/bin",
            "HOME": str(self.home),
            "LANG": "C.UTF-8",
            "ANSIBLE_NOCOLOR": "1",
            "ANSIBLE_VAULT_PASSWORD_FILE": str(self.home / "passphrase"),
            "HOLDFAST_LAB": self.lab.name,
            "HOLDFAST_LAB_DIR": str(self.home),
            "HOLDFAST_LAB_CONNECTION": "ssh",
            "HOLDFAST_SUITE": self.lab.suite,
            **environment,
        }
        return playbook.run([*(UNPRIVILEGED if os.getuid() == 0 else []), *shell], variables, self.home)

    def attempt(self, name: str, *arguments: str, **environment: str) -> PlaybookRun:
        """Run a playbook by its fully qualified name."""
        return self.run("ansible-playbook", f"holdfast.persistence.{name}", *arguments, **environment)

    def play(self, name: str, *arguments: str, **environment: str) -> PlaybookRun:
        """Run a playbook that must succeed."""
        done = self.attempt(name, *arguments, **environment)
        assert done.returncode == 0, f"{name} failed:\n{done.failures}"
        return done

    def write_credentials(self) -> None:
        """Write the connection.env that Lab.connect reads. The collection's playbooks do not create one."""
        password = self.lab.secret("postgresql_user_orderuser")
        (self.home / "connection.env").write_text(f"PGUSER=orderuser\nPGPASSWORD={password}\n")


def chown(directory: Path) -> None:
    """Transfer a directory to the unprivileged user if the tests run as root."""
    if os.getuid() == 0:
        for path in [directory, *directory.rglob("*")]:
            shutil.chown(path, "nobody", "nogroup")


def create_hosts_and_operator(lab: Lab) -> None:
    operator = Operator(lab)
    home = operator.home
    create_hosts(lab)
    shutil.copytree(lab.directory / "login", home / "login")
    (home / "passphrase").write_text(read_lab_passphrase())
    for name, source in (("lab", INVENTORY), ("foreign", FOREIGN)):
        shutil.copytree(source, home / "inventory" / name)
    (home / "ansible.cfg").write_text(
        "[defaults]\ninventory = inventory/lab,inventory/foreign\ncollections_path = collections\n"
    )
    # For tasks on the controller, Ansible takes the home directory from the passwd database, where `nobody` has none.
    localhost = home / "inventory/foreign/host_vars/localhost.yml"
    localhost.parent.mkdir(exist_ok=True)
    localhost.write_text(f"ansible_remote_tmp: {home}/.ansible/tmp\n")
    chown(home)
    with tempfile.TemporaryDirectory() as name:
        output = Path(name)
        output.chmod(0o755)
        build: list[str | Path] = [BIN / "ansible-galaxy", "collection", "build", "--output-path", output]
        subprocess.run(build, cwd=ROOT, check=True, capture_output=True)
        (tarball,) = output.iterdir()
        done = operator.run(
            "ansible-galaxy", "collection", "install", tarball, "--offline", "--collections-path", "collections"
        )
    assert done.returncode == 0, done.stdout + done.stderr


def install_and_back_up(lab: Lab) -> None:
    operator = Operator(lab)
    operator.play("site")
    operator.write_credentials()
    with operator.lab.connect(port=READ_WRITE_PORT) as connection:
        connection.execute("CREATE TABLE sample_rows AS SELECT generate_series(1, 1000) AS id")
    operator.play("backup")


def wait_for_cluster(lab: Lab) -> None:
    wait_until_booted(lab)
    cluster = Operator(lab).lab
    wait_for_postgresql(cluster, READ_WRITE_PORT)
    wait_for_valkey(cluster)
    # After a boot, each HAProxy needs several health checks before it uses a synchronous replica.
    for name in ("node1", "node2", "node3"):
        retry(functools.partial(cluster.connect, cluster.addresses[name], SYNCHRONOUS_PORT, connect_timeout=10)).close()


SSH_BARE = Snapshot(
    "ssh-bare",
    prepare=create_hosts_and_operator,
    ready=wait_until_booted,
    inventories=(INVENTORY, FOREIGN),
    environment={"HOLDFAST_LAB_CONNECTION": "ssh"},
)
SSH_INSTALLED = Snapshot(
    "ssh-installed",
    prepare=install_and_back_up,
    ready=wait_for_cluster,
    parent=SSH_BARE,
    inventories=SSH_BARE.inventories,
)
pytestmark = pytest.mark.snapshot(SSH_INSTALLED)


@pytest.fixture
def operator(lab: Lab) -> Operator:
    return Operator(lab)


@pytest.mark.nondestructive
def test_installation_is_healthy(operator: Operator) -> None:
    # A direct connection bypasses the balancers, so both pg_hba.conf and the firewall must allow it.
    with operator.lab.connect(operator.lab.addresses["node1"], POSTGRESQL_PORT) as connection:
        assert connection.execute("SELECT 1").fetchone() == (1,)
    assert operator.play("check", "--extra-vars", "check_fail_on=warning").changes == {}


@pytest.mark.nondestructive
def test_status_without_pipelining(operator: Operator) -> None:
    status = operator.play("status", "--extra-vars", "ansible_pipelining=false")
    assert status.changes == {}
    assert operator.lab.leader() in status.stdout


@pytest.mark.parametrize("case", ANSIBLE_SETTINGS)
@pytest.mark.nondestructive
def test_ansible_settings_cause_no_drift(operator: Operator, case: str) -> None:
    config = operator.home / "custom.cfg"
    config.write_text("\n".join([(operator.home / "ansible.cfg").read_text().strip(), *ANSIBLE_SETTINGS[case], ""]))
    cache = operator.home / "facts"
    # An earlier case may have used the same lab.
    if cache.exists():
        shutil.rmtree(cache)
    cache.mkdir()
    for host in operator.lab.all_hosts:
        # Stale facts, as another project would have cached them before the host was upgraded.
        (cache / host).write_text(json.dumps({"ansible_distribution_release": "buster", "ansible_memtotal_mb": 512}))
    chown(cache)
    done = operator.play("site", "--check", "--diff", ANSIBLE_CONFIG=str(config))
    assert done.changes == {}


@pytest.mark.nondestructive
def test_controller_needs_no_secrets_directory(operator: Operator) -> None:
    directory = operator.home / "clone"
    assert operator.play("site", "--extra-vars", json.dumps({"cluster_secrets_dir": str(directory)})).changes == {}
    assert {path.name for path in directory.iterdir()} == {".gitignore", "secrets.vault"}


@pytest.mark.nondestructive
def test_one_of_two_concurrent_runs_is_rejected_and_the_other_changes_nothing(operator: Operator) -> None:
    with ThreadPoolExecutor(2) as pool:
        runs = list(pool.map(operator.attempt, ["site", "site"]))
    failures = [done.failures for done in runs if done.returncode]
    assert len(failures) == 1, failures
    assert "The cluster is locked by" in failures[0]
    assert [done.changes for done in runs if not done.returncode] == [{}]


@pytest.mark.shared
def test_switchover(operator: Operator) -> None:
    before = operator.lab.leader()
    operator.play("switchover")
    assert operator.lab.leader() != before


@pytest.mark.shared
def test_failover_drill(operator: Operator) -> None:
    variables = {"confirm_drill": operator.lab.cluster, "failover_drill_faults": ["isolated_primary"]}
    before = operator.lab.leader()
    result = operator.play("failover_drill", "--extra-vars", json.dumps(variables)).summary["isolated_primary"]
    assert result["host"] == before != operator.lab.leader()


@pytest.mark.shared
def test_backup_and_restore(operator: Operator) -> None:
    lab = operator.lab
    operator.play("backup")
    operator.play("restore_postgresql", "--extra-vars", f"confirm_restore={lab.cluster}")
    with lab.connect(port=READ_WRITE_PORT) as connection:
        assert connection.execute("SELECT count(*) FROM sample_rows").fetchone() == (1000,)
    for host in lab.hosts.values():
        assert host.check_output("readlink --canonicalize /var/lib/postgresql/*/lab/pg_wal") == "/srv/wal/lab"


@pytest.mark.nondestructive
@pytest.mark.parametrize("name", sorted(COMMANDS))
def test_documented_command_in_check_mode(operator: Operator, name: str) -> None:
    """Each command succeeds, or fails with an explanation because the lab lacks an object that the example names."""
    command = COMMANDS[name]
    variables = {key: documented_commands.to_lab_value(value) for key, value in command.variables.items()}
    tags = [word for tag in command.tags for word in ("--tags", tag)]
    # The examples have addresses that are reserved for documentation (RFC 5737), which a test must not contact.
    text = re.sub(
        r"192\.0\.2\.1([1-3])\b", lambda match: operator.lab.addresses[f"node{match[1]}"], json.dumps(variables)
    )
    assert "192.0.2." not in text
    done = operator.attempt(command.playbook, "--check", *tags, "--extra-vars", text)
    # An unreachable host is also reported with "Nothing was changed".
    assert "Cannot connect to" not in done.failures
    assert done.returncode == 0 or REJECTIONS.search(done.failures), done.failures


@pytest.mark.shared
def test_rotate_certificates(operator: Operator) -> None:
    operator.play("rotate_certificates")
    assert operator.play("check").changes == {}


@pytest.mark.shared
def test_rotate_passwords(operator: Operator) -> None:
    operator.play("rotate_passwords")
    assert operator.play("check").changes == {}
    operator.play("rotate_passwords", "--extra-vars", "rotate_passwords_finish=true")
    operator.write_credentials()
    assert operator.play("check").changes == {}


@pytest.mark.shared
def test_replace_node(lab: Lab, operator: Operator) -> None:
    subprocess.run(["docker", "rm", "--force", "--volumes", f"{lab.name}-node3"], check=True)
    create_hosts(lab)
    # The new host has a different host key.
    host = f"[{lab.addresses['node3']}]:2222"
    subprocess.run(["ssh-keygen", "-R", host, "-f", operator.home / "login/known_hosts"], check=True)
    chown(operator.home / "login")
    operator.play("replace_node", "--extra-vars", "replace_node_host=node3")
    members = eventually(
        lab.members, lambda found: len(found) == 4 and all(m["State"] in ("running", "streaming") for m in found), 120
    )
    assert {member["Member"] for member in members} == {"node1", "node2", "node3", "node4"}


def test_remove_node_and_destroy(operator: Operator) -> None:
    operator.play("remove_node", "--extra-vars", "remove_node_host=node4")
    assert {member["Member"] for member in operator.lab.members()} == {"node1", "node2", "node3"}
    inventory = operator.home / "inventory/foreign/hosts.yml"
    inventory.write_text(yaml.safe_dump({"all": {"vars": yaml.safe_load(inventory.read_text())["all"]["vars"]}}))

    assert operator.play("destroy", "--extra-vars", f"confirm_destroy={operator.lab.cluster}").changes
    for name in ("node1", "node2", "node3"):
        assert not operator.lab.hosts[name].file("/etc/patroni/config.yml").exists
