# SPDX-License-Identifier: Apache-2.0
"""Controllers that exist for one playbook run, as in AWX: ansible-runner in a new container, which mounts nothing."""

from __future__ import annotations

import contextlib
import json
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from support import BIN, INVENTORY, ROOT, artifacts, playbook, secret_store
from support.lab import Lab

OPERATOR = "ana"
# Debian's counterpart of examples/automation/execution-environment.yml. The first layer is cached.
RECIPE = """
FROM {base}
RUN apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -qq --no-install-recommends \\
    ansible-core python3-ansible-runner openssh-client && useradd --uid 1000 --gid 0 --create-home runner
COPY collection.tar.gz /
RUN ansible-galaxy collection install --offline --collections-path /usr/share/ansible/collections /collection.tar.gz \\
    && python3 -m compileall -q /usr/share/ansible/collections && install -d -o runner /runner
USER runner
ENV LANG=C.UTF-8
"""
# Every file that the run could have written, including the events that AWX would store.
WRITABLE = "/runner /home /tmp /var/tmp /dev/shm"


def build_image() -> str:
    """Build an execution environment with the checkout's collection, and return its name."""
    base = subprocess.check_output([ROOT / "tools/build-image", "trixie"], text=True).strip()
    with tempfile.TemporaryDirectory() as name:
        build: list[str | Path] = [BIN / "ansible-galaxy", "collection", "build", "--output-path", name]
        subprocess.run(build, cwd=ROOT, check=True, capture_output=True)
        (tarball,) = Path(name).iterdir()
        tarball.rename(Path(name, "collection.tar.gz"))
        Path(name, "Dockerfile").write_text(RECIPE.format(base=base), encoding="utf-8")
        subprocess.run(["docker", "build", "--quiet", "--network=host", "--tag=holdfast-controller", name], check=True)
    return "holdfast-controller"


@dataclass
class DisposableControllers:
    """Runs each playbook in a container that has only the inventory, the SSH key and the passphrase.

    lab is the result of enable_ssh. variables are added to the inventory.
    """

    lab: Lab
    image: str
    variables: dict[str, Any]

    def play(self, name: str, **variables: Any) -> str:
        """Run a playbook that must succeed, assert that it leaves no secret on its controller, and return its output."""
        with self._start(name, variables) as (container, process), artifacts.open_playbook_log() as log:
            output, _nothing = process.communicate(timeout=playbook.TIMEOUT)
            print(f"$ ansible-runner {name} {variables}", output, sep="\n", file=log)
            assert process.returncode == 0, output[-6000:]
            assert find_secrets(container, f"{WRITABLE} --exclude-dir=env", self.read_secrets()) == {}
        return output

    def kill(self, name: str, task: str, **variables: Any) -> None:
        """Destroy the container when a playbook reaches a task. Its lock remains until it expires."""
        with self._start(name, variables) as (_container, process):
            assert process.stdout is not None
            assert any(task in line for line in process.stdout), f"{name} never reached '{task}'"

    def read_secrets(self) -> dict[str, str]:
        """Copy a host's store to the lab's directory for the test's clients. Return a distinctive line of each secret by name."""
        content = self.lab.hosts["node1"].file(f"/var/lib/holdfast/secrets/{self.lab.cluster}.vault").content_string
        self.lab.secrets.mkdir(exist_ok=True)
        (self.lab.secrets / secret_store.FILE).write_text(content)
        return {"passphrase": secret_store.read_lab_passphrase(), **secret_store.list_secret_lines(content)}

    @contextlib.contextmanager
    def _start(self, name: str, variables: Mapping[str, Any]) -> Iterator[tuple[str, subprocess.Popen[str]]]:
        container = f"{self.lab.name}-controller"
        options = [f"--name={container}", f"--network={self.lab.name}", f"--label=holdfast.lab={self.lab.name}"]
        subprocess.run(["docker", "run", "--detach", "--init", *options, self.image, "sleep", "infinity"], check=True)
        try:
            with tempfile.TemporaryDirectory() as directory:
                self._write_job(Path(directory), name, variables)
                archive = subprocess.check_output(["tar", "-cC", directory, "env", "inventory", "project"])
            subprocess.run(["docker", "exec", "-i", container, "tar", "-xC", "/runner"], input=archive, check=True)
            command = ["docker", "exec", container, "ansible-runner", "run", "/runner", f"--playbook={name}.yml"]
            with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
                try:
                    yield container, process
                finally:
                    subprocess.run(["docker", "kill", container], check=True, capture_output=True)
        finally:
            subprocess.run(["docker", "rm", "--force", container], check=True, capture_output=True)

    def _write_job(self, directory: Path, name: str, variables: Mapping[str, Any]) -> None:
        """Write ansible-runner's input directory. AWX also gives the key to ssh-agent, and types the passphrase at the prompt."""
        lab = self.lab
        key = json.loads(lab.inventories[-1].read_text())["all"]["vars"]["ansible_ssh_private_key_file"]
        members = {"hosts": {host: {"ansible_host": address} for host, address in lab.addresses.items()}}
        network = lab.vip.rpartition(".")[0]
        groups = dict.fromkeys(("etcd", "postgresql", "balancer", "valkey"), members)
        groups["backup"] = {"hosts": {"backup1": {"ansible_host": f"{network}.14"}}}
        common = {
            "ansible_user": "root",
            "ansible_pipelining": True,
            "lab_network": network,
            "haproxy_timing": "standard",
        }
        files = {
            "inventory/hosts.json": json.dumps({"all": {"vars": common, "children": groups}}),
            "inventory/group_vars/all/test.json": json.dumps(self.variables),
            f"project/{name}.yml": f"- ansible.builtin.import_playbook: holdfast.persistence.{name}\n",
            "env/extravars": json.dumps({**variables, "awx_user_name": OPERATOR, "awx_project_revision": "0a1b2c3"}),
            "env/envvars": json.dumps({"ANSIBLE_HOST_KEY_CHECKING": "false", "ANSIBLE_NOCOLOR": "1"}),
            "env/cmdline": "--ask-vault-pass --diff",
            "env/passwords": json.dumps({r"Vault password:\s*?$": secret_store.read_lab_passphrase()}),
            "env/ssh_key": Path(key).read_text(encoding="utf-8"),
        }
        for path, text in files.items():
            (directory / path).parent.mkdir(parents=True, exist_ok=True)
            (directory / path).write_text(text)
        shutil.copy(INVENTORY / "group_vars/all/cluster.yml", directory / "inventory/group_vars/all")


def find_secrets(container: str, places: str, secrets: Mapping[str, str]) -> dict[str, set[str]]:
    """Return the names of the secrets in each file of a container that has any. places has paths and options for grep."""
    search = f"grep --recursive --devices=skip --text --only-matching --fixed-strings --file=- {places}"
    command = ["docker", "exec", "--interactive", "--user=root", "--env=LC_ALL=C", container, *shlex.split(search)]
    done = subprocess.run(command, input="\n".join(secrets.values()), capture_output=True, text=True, check=False)
    # A running server may delete a file during the search.
    assert [line for line in done.stderr.splitlines() if "No such file" not in line] == []
    found: dict[str, set[str]] = {}
    for path, _colon, value in (line.rpartition(":") for line in done.stdout.splitlines()):
        found.setdefault(path, set()).update(name for name in secrets if secrets[name] == value)
    return found
