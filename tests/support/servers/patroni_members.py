# SPDX-License-Identifier: Apache-2.0
"""Members of the real Patroni with etcd on loopback, and a stand-in for systemd that runs them."""

from __future__ import annotations

import json
import os
import pwd
import re
import shlex
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import jinja2
import psycopg
import yaml
from ansible_collections.holdfast.persistence.plugins.plugin_utils.agents import bundle

from support.servers.etcd_servers import EtcdCluster
from support.servers.ports import free_ports
from support.servers.postgresql_releases import ROOT, create_wrappers, unpack
from support.servers.run_module import run_module

USER = "postgres" if os.geteuid() == 0 else pwd.getpwuid(os.geteuid()).pw_name
RELEASES = {15: "bookworm", 17: "trixie", 18: "forky"}
STREAMING = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"
# Debian's packages are compiled when they are installed; here the first import does so. The order is that of Patroni's own imports.
PARTS = ("__main__", "config", "dcs", "request", "api", "postgresql", "ha", "dcs.etcd3")
# A unit is a member. What runs on after the script must not hold the pipes of who called it.
# As systemd does, it kills what does not end in time: Patroni 4.0.7 was seen to hang for good after it had stopped PostgreSQL.
SYSTEMCTL = """#!/bin/sh
verb=$1
for unit; do :; done
[ "$2" = --now ] && verb=$verb-now
home={directory}/$unit
pid=$(cat "$home/pid" 2>/dev/null)
# An exited process may remain a zombie.
runs() {{ grep -qs '^State:.[^Z]' "/proc/$pid/status"; }}
case $verb in
  start|enable-now)
    runs && exit
    # The file `before` stands for ExecStartPre, which systemd repeats until it succeeds.
    {environment} setsid {as_user} sh -c 'until [ ! -e "$1/before" ] || sh "$1/before" "$0"; do sleep 0.5; done
      exec "$0" -m patroni "$1/config.yml"' {python} "$home" >>"$home/log" 2>&1 </dev/null &
    echo $! >"$home/pid" ;;
  stop|disable-now)
    runs || exit 0
    kill -TERM "$pid"
    limit=$(($(date +%s) + 30))
    while runs; do [ "$(date +%s)" -lt "$limit" ] || kill -KILL "$pid"; sleep 0.05; done ;;
  reload) kill -HUP "$pid" ;;
esac
"""

# The unit of a copy's server: its command, without what systemd is told.
SYSTEMD_RUN = """#!/bin/sh
while [ "$1" != -- ]; do shift; done
shift
exec {as_user} "$@"
"""
# The check reads its files from fixed paths in /etc, but each member has its own. Arguments: the program, the member's directory.
START_CHECK = """
import sys
sys.path.insert(0, sys.argv[1])
import patroni_start_check as check
check.agent.CONFIG_PATH, check.SETTINGS = f"{sys.argv[2]}/config.yml", f"{sys.argv[2]}/settings.json"
sys.exit(check.main())
"""


def wait_until(condition: Callable[[], object], what: str, seconds: float = 300) -> None:
    """Wait until a condition is true; servers may be down meanwhile."""
    deadline = time.monotonic() + seconds
    while True:
        try:
            if condition():
                return
        except psycopg.OperationalError:
            pass
        assert time.monotonic() < deadline, what
        time.sleep(0.1)


class PatroniCluster:
    """Patroni members on loopback, each with a WAL directory next to its data directory.

    versions: the current and target PostgreSQL versions. wal_level: the setting for the current version.
    """

    def __init__(self, directory: Path, names: Sequence[str], versions: tuple[int, int], wal_level: str) -> None:
        self.directory, self.names, self.versions, self._wal_level = directory, tuple(names), versions, wal_level
        self.programs = {
            version: create_wrappers(RELEASES[version], version, directory / str(version)) for version in set(versions)
        }
        python = unpack("trixie", "patroni", "python3-psycopg2", "python3-etcd")
        self.etcd = EtcdCluster(directory / "etcd")
        self.etcd.bootstrap(["e1"])
        for words in (("user", "add", "root:secret"), ("user", "grant-role", "root", "root"), ("auth", "enable")):
            assert self.etcd.run_etcdctl(*words).returncode == 0
        tls = directory / "tls"
        tls.mkdir()
        for source, name in ((self.etcd.connection.ca_cert, "ca.crt"), (self.etcd.connection.client_cert, "own.pem")):
            shutil.copy(source, tls / name)
            self._set_owner(tls / name)
        self.ports = {name: free_ports(3) for name in names}
        for name in names:
            for part in (str(versions[0]), "wal"):
                (directory / name / part).mkdir(parents=True)
            self.configure(name, directory / name / "config.yml", versions[0])
            for path in (directory / name, *(directory / name).iterdir()):
                self._set_owner(path)
        self._systemctl = directory / "systemctl"
        home = {"PYTHONHOME": f"{python}/usr", "PYTHONPATH": f"{python}/usr/lib/python3/dist-packages"}
        parts = ", ".join(f"patroni.{part}" for part in PARTS)
        subprocess.run(
            [python / "run/python3", "-c", f"import {parts}, psycopg2"],
            env={"PATH": os.environ["PATH"], **home},
            check=True,
        )
        packages = " ".join(f"{name}={value}" for name, value in {**home, "LC_ALL": "C.UTF-8"}.items())
        root = f"setpriv --reuid={USER} --regid={USER} --init-groups" if os.geteuid() == 0 else ""
        self._systemctl.write_text(
            SYSTEMCTL.format(directory=directory, environment=packages, as_user=root, python=f"{python}/run/python3")
        )
        run = directory / "systemd-run"
        run.write_text(SYSTEMD_RUN.format(as_user=root))
        for script in (self._systemctl, run):
            script.chmod(0o755)

    @staticmethod
    def _set_owner(path: Path) -> None:
        if os.geteuid() == 0:
            shutil.chown(path, USER)

    def wal_dir(self, name: str) -> Path:
        """Return a member's WAL directory."""
        return self.directory / name / "wal/lab"

    def configure(self, name: str, path: Path, version: int) -> None:
        """Write a member's configuration for a version."""
        own, ca = str(self.directory / "tls/own.pem"), str(self.directory / "tls/ca.crt")
        port, api = (f"127.0.0.1:{number}" for number in self.ports[name][:2])
        home, files = self.directory / name, {"certfile": own, "keyfile": own}
        parameters: dict[str, Any] = {"max_connections": 60, **({"reserved_connections": 5} if version > 15 else {})}
        if version == self.versions[0]:
            parameters["wal_level"] = self._wal_level
        dynamic = {
            "ttl": 20, "loop_wait": 5, "retry_timeout": 5, "synchronous_mode": "quorum", "failsafe_mode": True,
            "postgresql": {"use_pg_rewind": True, "use_slots": True, "parameters": parameters},
        }  # fmt: skip
        users = {"superuser": USER, "replication": "replicator", "rewind": "rewinder"}
        store = {"protocol": "https", "hosts": [self.etcd.clients["e1"].removeprefix("https://")], "cacert": ca, "cert": own,
                 "key": own, "username": "root", "password": "secret"}  # fmt: skip
        postgresql = {
            "listen": port, "connect_address": port, "data_dir": str(home / str(version) / "lab"),
            "bin_dir": str(self.programs[version]), "pgpass": str(home / "pgpass"), "use_unix_socket": True, "use_unix_socket_repl": True,
            "authentication": {kind: {"username": user, "password": "secret"} for kind, user in users.items()},
            "parameters": {"unix_socket_directories": str(home)},
            "pg_hba": [f"local all {USER} trust", "local all postgres trust",
                       f"local replication {USER} trust", "local replication replicator trust",
                       "host replication replicator 127.0.0.1/32 trust", "host postgres rewinder 127.0.0.1/32 trust",
                       "host all all 127.0.0.1/32 trust"],
        }  # fmt: skip
        wal = {"waldir": str(self.wal_dir(name))}
        postgresql["basebackup"] = [wal]
        initdb = [{"encoding": "UTF8"}, {"locale": "C.UTF-8"}, "data-checksums", wal]
        rest = {"listen": api, "connect_address": api, "cafile": ca, "verify_client": "required", **files}
        config = {"scope": "lab", "namespace": "/service/", "name": name, "restapi": rest, "ctl": {"cacert": ca, **files},
                  "etcd3": store, "bootstrap": {"dcs": dynamic, "initdb": initdb}, "postgresql": postgresql}  # fmt: skip
        path.write_text(yaml.safe_dump(config))

    def start_all(self) -> None:
        """Start all members, the first of which leads."""
        first, *others = self.names
        self.start(first)
        wait_until(lambda: not self.query(first, "SELECT pg_is_in_recovery()"), f"{first} leads")
        for name in others:
            self.start(name)
        wait_until(
            lambda: self.query(first, f"{STREAMING} AND sync_state = 'quorum'") == len(others),
            "replicas count for commits",
        )

    def start(self, name: str) -> None:
        """Start a member's Patroni."""
        subprocess.run([self._systemctl, "start", name], check=True)

    def stop(self, name: str) -> None:
        """End a member's Patroni in good order."""
        subprocess.run([self._systemctl, "stop", name], check=True)

    def deploy(self) -> None:
        """Add what the role configures for an existing cluster: the check that runs before Patroni, and the bootstrap method."""
        templates = ROOT / "roles/patroni/templates"
        (program,) = re.findall(r"(?m)^ExecStartPre=.*/programs/(\S+)", (templates / "holdfast.conf.j2").read_text())
        for path, text in bundle.build_bundle(program).items():
            (self.directory / program / path).parent.mkdir(parents=True, exist_ok=True)
            (self.directory / program / path).write_text(text)
        section = re.search(r"(?ms)^  initdb:.*?\n(.*?)^postgresql:", (templates / "config.yml.j2").read_text())
        assert section
        method = yaml.safe_load(jinja2.Template(section[1]).render()) or {}
        for name in self.names:
            home = self.directory / name
            peers = {other: self.rest(other)["url"] for other in self.names if other != name}
            (home / "settings.json").write_text(json.dumps({"peers": peers, "run_dir": str(home)}))
            (home / "before").write_text(f'"$1" -c {shlex.quote(START_CHECK)} {self.directory / program} {home}')
            config = yaml.safe_load((home / "config.yml").read_text())
            (home / "config.yml").write_text(yaml.safe_dump({**config, "bootstrap": config["bootstrap"] | method}))

    def _list_directories(self, name: str) -> tuple[Path, Path]:
        return self.directory / name / str(self.versions[0]) / "lab", self.wal_dir(name)

    def _signal(self, names: Sequence[str], number: int) -> None:
        """Signal Patroni and PostgreSQL, whose processes all work in the data directory."""
        pids = [int((self.directory / name / "pid").read_text()) for name in names]
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                if (process / "cwd").readlink() in [self._list_directories(name)[0] for name in names]:
                    pids.append(int(process.name))
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, number)

    def kill(self, *names: str) -> None:
        """End members at the same moment, as if their hosts had lost power."""
        self._signal(names, signal.SIGSTOP)
        self._signal(names, signal.SIGKILL)
        for name in names:
            self.stop(name)
            # After a reboot, no process would have this PID.
            (self._list_directories(name)[0] / "postmaster.pid").unlink()

    def take_snapshot(self, name: str) -> None:
        """Take a crash-consistent copy of a running member's data."""
        self._signal([name], signal.SIGSTOP)
        for path in self._list_directories(name):
            subprocess.run(["cp", "-a", path, f"{path}.snapshot"], check=True)
        self._signal([name], signal.SIGCONT)

    def wipe(self, name: str) -> None:
        """Delete a stopped member's data."""
        for path in self._list_directories(name):
            shutil.rmtree(path)

    def revert(self, name: str) -> None:
        """Replace a stopped member's data with its snapshot."""
        self.wipe(name)
        for path in self._list_directories(name):
            Path(f"{path}.snapshot").rename(path)
        (self._list_directories(name)[0] / "postmaster.pid").unlink()

    def read_log(self, name: str) -> str:
        """Return what a member has logged."""
        log = self.directory / name / "log"
        return log.read_text() if log.exists() else ""

    def read_key(self, name: str) -> Any:
        """Return the JSON value of one of Patroni's keys, or an empty dict."""
        found = self.etcd.run_etcdctl("--user=root:secret", "get", "--print-value-only", f"/service/lab/{name}")
        return json.loads(found.stdout or "{}")

    def delete_keys(self) -> None:
        """Delete all of Patroni's keys."""
        assert self.etcd.run_etcdctl("--user=root:secret", "del", "--prefix", "/service/").returncode == 0

    def rest(self, name: str) -> dict[str, str]:
        """Return how modules reach a member's Patroni."""
        return {
            "url": f"https://127.0.0.1:{self.ports[name][1]}",
            "config_file": str(self.directory / name / "config.yml"),
            "ca_cert": str(self.directory / "tls/ca.crt"),
            "client_cert": str(self.directory / "tls/own.pem"),
        }

    def pause(self) -> None:
        """Keep Patroni from electing a leader."""
        for name in self.names:
            run_module("patroni_member", {"state": "paused", **self.rest(name)})

    def query(self, name: str, statement: str, **options: Any) -> Any:
        """Return the first column of the first row that a member's server answers."""
        where = {"host": str(self.directory / name), "port": self.ports[name][0], "user": USER, "dbname": "postgres"}
        with psycopg.connect(**{**where, **options}, autocommit=True) as connection:
            cursor = connection.execute(statement)
            row = cursor.fetchone() if cursor.description else None
            return row[0] if row else None

    def options(self, name: str, step: str, **options: Any) -> dict[str, Any]:
        """Return the options of a module with steps of an upgrade, for a member."""
        home = self.directory / name
        versions = {
            key: {
                "version": version,
                "data_dir": str(home / str(version) / "lab"),
                "bin_dir": str(self.programs[version]),
            }
            for key, version in zip(("old", "new"), self.versions, strict=True)
        }
        own = {"directory": str(home / "root"), "user": USER, "unit": "", "config_file": str(home / "config.yml")}
        reach = {"socket_dir": str(home), "port": self.ports[name][0], "jobs": 2, "wal_dir": str(self.wal_dir(name))}
        return {"step": step, **versions, **own, **reach, **options}

    def step(self, name: str, step: str, **options: Any) -> dict[str, Any]:
        """Run a step of an upgrade on a member."""
        return run_module("_postgresql_upgrade", self.options(name, step, **options))

    def close(self) -> None:
        """End all of it."""
        for name in self.names:
            self.stop(name)
        for postmaster in self.directory.glob("n*/1*/lab/postmaster.pid"):
            program = self.programs[int(postmaster.parts[-3])] / "pg_ctl"
            command = [str(program), "stop", "--mode=immediate", "-D", str(postmaster.parent)]
            subprocess.run(command, user=USER if os.geteuid() == 0 else None, check=True, capture_output=True, cwd="/")
        self.etcd.close()


@contextmanager
def run_cluster(
    names: Sequence[str], versions: tuple[int, int], wal_level: str = "replica"
) -> Iterator[PatroniCluster]:
    """Give a cluster with quorum commit, all of whose members work."""
    directory = Path(tempfile.mkdtemp(prefix="hf-", dir="/var/tmp"))
    directory.chmod(0o755)
    found = PatroniCluster(directory, names, versions, wal_level)
    try:
        found.start_all()
        yield found
    finally:
        found.close()
        for name in names:
            # pytest shows this if the test has failed.
            print(name, *found.read_log(name).splitlines()[-60:], sep="\n")
        shutil.rmtree(directory)
