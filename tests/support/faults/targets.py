# SPDX-License-Identifier: Apache-2.0
"""The hosts and services of a running lab as targets of faults: remote commands, role discovery and health checks."""

from __future__ import annotations

import json
import os
import subprocess
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any, TypeVar

from support import NEWEST_PSQL, ROOT, TLS, secret_store
from support.faults import health
from support.faults.health import HostStatus

Answer = TypeVar("Answer")
PSQL = f"{NEWEST_PSQL} -h /var/run/postgresql -XAtq -U postgres"
# Without quorum commit (Patroni 3.0), the replicas besides the synchronous one are `async`.
STATE_QUERY = (
    "select json_build_object('primary', not pg_is_in_recovery(), 'standbys', (select count(*) from pg_stat_replication"
    " where state = 'streaming' and (sync_state = 'quorum' or 'sync' in (select sync_state from pg_stat_replication))))"
)
# Run all of a host's checks in one shell, because starting it costs more than the checks do.
WORK_QUERY = """
tls="--cacert {tls}/ca.crt --cert {tls}/valkey.pem --key {tls}/valkey.pem"
export ETCDCTL_API=3
if [ "$ASK_ETCD" ]; then
  timeout 8 etcdctl --command-timeout=6s --endpoints=https://127.0.0.1:2379 --cacert={tls}/ca.crt --cert={tls}/etcd-client.pem \\
    --key={tls}/etcd-client.pem endpoint health >/dev/null 2>&1 && echo etcd ok || echo etcd sick
fi
echo postgresql $(timeout 5 {psql} -c "{query}" 2>/dev/null)
echo services $(systemctl is-active pgbouncer haproxy keepalived | sort -u)
echo lease $(cat /run/patroni-fencing/status.json 2>/dev/null)
echo addresses $(ip -4 -o address show | sed 's/.*inet //; s,/.*,,')
for port in $(ls /var/lib/valkey | grep -x '[0-9]*'); do
  answers=$(printf 'CLUSTER INFO\nINFO replication\nCLUSTER NODES\n' |
    timeout 5 valkey-cli --no-auth-warning --user admin --tls $tls -h {address} -p $port 2>/dev/null |
    tr -d '\r' | grep -E '^(cluster_state|role|master_link_status):|fail' | tr '\n' ' ')
  echo valkey $port $answers
done
"""


class LabError(Exception):
    """A lab command failed, or the lab is not in the required state."""


def run(*words: str | Path, timeout: float = 60, secrets: Mapping[str, str] | None = None) -> str:
    """Run a local command with secrets in its environment and return its stdout. Raises LabError."""
    environment = {**os.environ, **(secrets or {})}
    try:
        done = subprocess.run(words, capture_output=True, text=True, timeout=timeout, env=environment, check=False)
    except subprocess.TimeoutExpired as error:
        raise LabError(f"{words[0]} took longer than {timeout:.0f} s") from error
    if done.returncode:
        raise LabError(f"{' '.join(map(str, words))[:200]}: {done.stderr.strip()[-500:]}")
    return done.stdout


@dataclass(frozen=True)
class Machine:
    """A lab host. `container` is its Docker container name."""

    name: str
    container: str
    address: str

    def shell(self, script: str, timeout: float = 30, secrets: Mapping[str, str] | None = None) -> str:
        """Run a shell script on the host, with secrets in its environment. Raises LabError."""
        names = [word for name in secrets or {} for word in ("--env", name)]
        command = ["docker", "exec", *names, self.container, "bash", "-ec", script]
        return run(*command, timeout=timeout, secrets=secrets).strip()

    def try_shell(self, script: str, timeout: float = 10, secrets: Mapping[str, str] | None = None) -> str:
        """Run a shell script and return its output, or an empty string on failure (for example, if the host is down)."""
        try:
            return self.shell(script, timeout, secrets)
        except LabError:
            return ""

    @property
    def state(self) -> str:
        """The container status: running, paused or exited."""
        return run("docker", "inspect", "--format", "{{.State.Status}}", self.container).strip()

    def run_in_network(self, *words: str) -> str:
        """Run a local command in the host's network namespace. This works even if the host is partitioned."""
        process = run("docker", "inspect", "--format", "{{.State.Pid}}", self.container).strip()
        return run("nsenter", "--target", process, "--net", *words)

    def read_main_pid(self, unit: str) -> int:
        """Return a unit's main PID, or 0 if it is not running."""
        return int(self.try_shell(f"systemctl show --property MainPID --value {unit}") or 0)

    def read_postmaster_pid(self) -> int:
        """Return the postmaster's PID, or 0 if it is not running."""
        return int(self.try_shell('p=$(head -1 /var/lib/postgresql/*/*/postmaster.pid); kill -0 "$p"; echo "$p"') or 0)


class FaultTargets:
    """The hosts of a running lab, found through Docker without an inventory. HOLDFAST_LAB selects the lab by default."""

    def __init__(self, name: str = "", directory: Path | None = None) -> None:
        self.name = name or os.environ.get("HOLDFAST_LAB") or "holdfast"
        self.directory = directory or Path(os.environ.get("HOLDFAST_LAB_DIR") or ROOT / ".lab")
        if not (self.directory / "connection.env").exists():
            raise LabError(f"there is no lab in {self.directory}: run make lab first")
        self.machines = {m.name: m for m in self._find()}

    def _find(self) -> list[Machine]:
        members = json.loads(run("docker", "network", "inspect", self.name))[0]["Containers"].values()
        names = [member["Name"] for member in members if member["Name"].startswith(f"{self.name}-node")]
        addresses = {member["Name"]: member["IPv4Address"].split("/")[0] for member in members}
        found = [Machine(name.removeprefix(f"{self.name}-"), name, addresses[name]) for name in names]
        if len(found) < 3:
            raise LabError(f"lab {self.name} has {len(found)} running hosts, the campaign needs 3: run make lab")
        return sorted(found, key=lambda machine: machine.name)

    @cached_property
    def clients(self) -> str:
        """The source IP address of local clients."""
        route = run("ip", "-4", "-json", "route", "get", next(iter(self.machines.values())).address)
        return str(json.loads(route)[0]["prefsrc"])

    @cached_property
    def environment(self) -> dict[str, str]:
        """The client settings from connection.env."""
        lines = (self.directory / "connection.env").read_text(encoding="utf-8").splitlines()
        return dict(line.split("=", 1) for line in lines if "=" in line and not line.startswith("#"))

    def secret(self, name: str) -> str:
        """Return a generated secret."""
        return (
            (secret_store.export(self.directory / "secrets", self.directory / "exported") / name)
            .read_text(encoding="utf-8")
            .strip()
        )

    def certificates(self) -> dict[str, str]:
        """Return the paths of the application's TLS files: ca, certificate and key."""
        words = self.environment
        return {"ca": words["PGSSLROOTCERT"], "certificate": words["PGSSLCERT"], "key": words["PGSSLKEY"]}

    def others(self, machine: Machine) -> list[Machine]:
        """Return all hosts except the given one."""
        return [other for other in self.machines.values() if other != machine]

    def query_all(self, question: Callable[[Machine], Answer]) -> dict[str, Answer]:
        """Query all hosts in parallel."""
        with ThreadPoolExecutor(len(self.machines)) as pool:
            return dict(zip(self.machines, pool.map(question, self.machines.values()), strict=True))

    def primary(self) -> Machine:
        """Return the host of the PostgreSQL primary."""
        found = [name for name, state in self.query_all(self._read_database_state).items() if state.get("primary")]
        if len(found) != 1:
            raise LabError(f"{len(found)} primaries: {', '.join(found) or 'none'}")
        return self.machines[found[0]]

    def replica(self) -> Machine:
        """Return a PostgreSQL replica host, preferably one that does not hold the virtual IP."""
        holder = self.balancer()
        return sorted(self.others(self.primary()), key=lambda machine: machine == holder)[0]

    def _read_database_state(self, machine: Machine) -> dict[str, Any]:
        answer = machine.try_shell(f'timeout 5 {PSQL} -c "{STATE_QUERY}"')
        return json.loads(answer) if answer else {}

    def balancer(self) -> Machine | None:
        """Return the host that holds the virtual IP."""
        vip = self.environment["PGHOST"]
        said = self.query_all(lambda machine: machine.try_shell("ip -4 -o address show"))
        return next((self.machines[name] for name, text in said.items() if f" {vip}/" in text), None)

    @cached_property
    def secrets(self) -> dict[str, str]:
        """Environment variables with admin credentials for etcdctl and valkey-cli."""
        valkey = self.secret("valkey_admin") if "VALKEY_HOST" in self.environment else ""
        return {
            "ETCDCTL_USER": f"root:{self.secret('etcd_root')}",
            "VALKEYCLI_AUTH": valkey,
            "REDISCLI_AUTH": valkey,
        }

    def etcdctl(self, machine: Machine, command: str) -> str:
        """Run etcdctl on a host as etcd's root user."""
        certificate = f"{TLS}/etcd-client.pem"
        return machine.shell(
            f"export ETCDCTL_API=3; etcdctl --command-timeout=10s --endpoints=https://127.0.0.1:2379"
            f" --cacert={TLS}/ca.crt --cert={certificate} --key={certificate} {command}",
            secrets=self.secrets,
        )

    def etcd_leader(self) -> Machine:
        """Return the host of the etcd leader."""
        leading = [name for name, leads in self.query_all(self._is_etcd_leader).items() if leads]
        if len(leading) != 1:
            raise LabError(f"{len(leading)} members say that they lead etcd")
        return self.machines[leading[0]]

    def _is_etcd_leader(self, machine: Machine) -> bool:
        try:
            [status] = json.loads(self.etcdctl(machine, "endpoint status --write-out=json"))
        except LabError:
            return False
        return bool(status["Status"]["leader"] == status["Status"]["header"]["member_id"])

    def valkey_command(self, words: str) -> str:
        """Build a valkey-cli command line for the admin user. It needs `secrets` in its environment."""
        return (
            f"valkey-cli --no-auth-warning --user admin --tls --cacert {TLS}/ca.crt --cert {TLS}/valkey.pem"
            f" --key {TLS}/valkey.pem {words}"
        )

    def valkey(self, machine: Machine, port: int, command: str) -> str:
        """Run a command on a Valkey instance as its administrator."""
        words = self.valkey_command(f"-h {machine.address} -p {port} {command}")
        return machine.try_shell(words, secrets=self.secrets)

    def valkey_ports(self, machine: Machine) -> list[int]:
        """Return the ports of a host's instances."""
        text = machine.try_shell("ls /var/lib/valkey")
        return sorted(int(word) for word in text.split() if word.isdigit())

    def find_valkey_instance(self, role: str) -> tuple[Machine, int]:
        """Return the host and port of an instance with the given INFO role (`master` or `slave`)."""
        for machine in self.machines.values():
            for port in self.valkey_ports(machine):
                if f"role:{role}" in self.valkey(machine, port, "INFO replication"):
                    return machine, port
        raise LabError(f"no Valkey instance is {role}")

    def versions(self) -> str:
        """Return the installed Debian package versions."""
        machine = next(iter(self.machines.values()))
        packages = "'postgresql-1[0-9]' patroni etcd-server haproxy pgbouncer valkey-server"
        listed = machine.shell(
            f"dpkg-query --show --showformat='${{Package}} ${{Version}}\\n' {packages} 2>/dev/null || true"
        )
        return ", ".join(line for line in listed.splitlines() if len(line.split()) == 2)

    def inspect(self, machine: Machine, etcd: bool = True) -> HostStatus | None:
        """Gather a host's status, optionally including etcd health. Return None if the host is unreachable."""
        script = WORK_QUERY.format(tls=TLS, psql=PSQL, query=STATE_QUERY, address=machine.address)
        asked = {"ASK_ETCD": "yes" if etcd else ""}
        try:
            return health.parse(machine.shell(f"set +e; {script}true", secrets=self.secrets | asked))
        except LabError:
            return None

    def find_problem(self, spread: bool = True) -> str:
        """Return the first health problem, or an empty string if all services are up and fully redundant.

        etcd is checked only when everything else is healthy, because each login requires an expensive password hash.
        """
        vip = self.environment["PGHOST"]
        try:
            found = health.find_problem(self.query_all(lambda machine: self.inspect(machine, etcd=False)), vip, spread)
            return found or health.find_problem(self.query_all(self.inspect), vip, spread)
        except (ValueError, KeyError) as error:
            return f"{type(error).__name__}: {error}"

    def await_health(self, seconds: float, spread: bool = True) -> float:
        """Wait until the lab is healthy and return the elapsed seconds. Raises LabError with the remaining problem on timeout."""
        return wait_until_clear(lambda: self.find_problem(spread), seconds, pause=0.5)


def wait_until_clear(problem: Callable[[], str], seconds: float, pause: float = 0.2) -> float:
    """Poll until `problem` returns an empty string, and return the elapsed seconds. Raises LabError with the last result on timeout."""
    start = asked = time.monotonic()
    while found := problem():
        if time.monotonic() - start > seconds:
            raise LabError(f"after {seconds:.0f} s: {found}")
        # On a busy machine, a slow check would otherwise take the CPU from the recovery that it waits for.
        time.sleep(min(max(pause, time.monotonic() - asked), 6 * pause))
        asked = time.monotonic()
    return time.monotonic() - start
