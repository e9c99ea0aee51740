# SPDX-License-Identifier: Apache-2.0
"""Lab snapshots: build a state of the lab once, save its hosts as images, and bring it back for any test.

`python -m support.snapshots` removes the test lab and all of its snapshots.
"""

from __future__ import annotations

import hashlib
import inspect
import json
import os
import shutil
import subprocess
import time
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, TypeVar

import docker

from support import INVENTORIES, INVENTORY, ROOT
from support.disks import Disk, get_host_disk
from support.lab import Lab
from support.readiness import wait_for_valkey
from support.servers import valkey_load

Item = TypeVar("Item")

# A change to any of these makes every snapshot obsolete.
SOURCES = (
    *("galaxy.yml", "ansible.cfg", "meta", "playbooks", "plugins", "roles", "tools/build-image", "tools/image.d"),
    *("molecule/default/create.yml", "molecule/default/connection.yml", "molecule/default/templates"),
    "tests/support/snapshots.py",
)
# check.yml reports a backup job that has not run two hours after it was due.
MAX_AGE = 2 * 3600
# The variables that select a kind of lab (docs/lab.md). A test's snapshot sets them, never the caller's shell.
DEFAULTS = {
    "HOLDFAST_SUITE": "trixie",
    "HOLDFAST_PACKAGE_SOURCE": "",
    "HOLDFAST_POSTGRESQL": "",
    "HOLDFAST_LAB_CONNECTION": "docker",
    "HOLDFAST_HOSTS": "",
    "HOLDFAST_MONITORING": "",
    "HOLDFAST_VALKEY_MODE": "",
}
PRIMARY = "psql -XAtU postgres -c 'SELECT NOT pg_is_in_recovery()'"
# The number of keys that tests find in the VALKEY snapshot.
VALKEY_KEYS = 2000
# OverlayFS cannot rename a directory that comes from an image (EXDEV), as restores and upgrades do with data directories.
# The first boot from a snapshot therefore copies them into the container's own layer.
MARKER = "/var/lib/lab-snapshot"
BOOT = f"""
if [ -e {MARKER} ]; then
  for directory in /var/lib/postgresql /var/lib/pgbackrest /var/lib/holdfast /var/lib/valkey /srv/wal; do
    [ -d $directory ] || continue
    cp --archive $directory $directory.new
    rm -r $directory
    mv $directory.new $directory
  done
  rm {MARKER}
fi
exec /sbin/lab-init
"""


def create_hosts(lab: Lab) -> None:
    """Start the bare hosts of the lab's inventories."""
    lab.play("molecule/default/create.yml")


def install(lab: Lab) -> None:
    """Start bare hosts, deploy the cluster and write connection.env."""
    create_hosts(lab)
    lab.play("molecule/default/converge.yml")


def wait_until_healthy(lab: Lab) -> None:
    """Wait until every service of the standard lab is available with full redundancy."""
    lab.fault_targets().await_health(180)


def wait_until_booted(lab: Lab) -> None:
    """Wait until systemd has started all units on every host."""
    script = "until systemctl is-system-running --wait | grep -qxE 'running|degraded'; do sleep 0.2; done"
    _run_in_parallel(lambda host: host.check_output("timeout 180 sh -c %s", script), lab.all_hosts.values())


def _install_valkey(lab: Lab) -> None:
    create_hosts(lab)
    lab.play("site")


def _wait_and_load_keys(lab: Lab) -> None:
    wait_until_booted(lab)
    wait_for_valkey(lab)
    valkey_load.fill(7001, VALKEY_KEYS, 0, lab.valkey_login)


@dataclass(frozen=True)
class Snapshot:
    """A state of the lab that tests can start from.

    prepare builds the state, from the parent's or from nothing. ready waits until the hosts are usable after they boot.
    environment overrides DEFAULTS. Every container of the lab is saved, including those that prepare added.
    disks are the directories of each host that are restored to a disk that can lose power. The lab's directory then gets one too.
    """

    name: str
    prepare: Callable[[Lab], None] = install
    ready: Callable[[Lab], None] = wait_until_healthy
    parent: Snapshot | None = None
    inventories: tuple[Path, ...] = (INVENTORY,)
    environment: Mapping[str, str] = field(default_factory=dict)
    disks: tuple[str, ...] = ()

    @property
    def variables(self) -> dict[str, str]:
        """The environment of everything that runs against this state."""
        return {**(self.parent.variables if self.parent else DEFAULTS), **self.environment}

    @property
    def lineage(self) -> tuple[str, ...]:
        """The names of the snapshots that this one is built from, followed by its own."""
        return (*(self.parent.lineage if self.parent else ()), self.name)

    def fingerprint(self) -> str:
        """Return a digest of everything in the checkout that the state is built from."""
        sources = [*(ROOT / source for source in SOURCES), *self.inventories, Path(inspect.getfile(self.prepare))]
        light = bool(os.environ.get("HOLDFAST_LAB_LIGHT"))
        digest = hashlib.sha256(repr([self.variables, light, self.parent and self.parent.fingerprint()]).encode())
        for source in sources:
            for path in sorted([source, *source.rglob("*")]):
                if path.is_file() and "__pycache__" not in path.parts:
                    digest.update(f"{path}\0".encode() + path.read_bytes())
        return digest.hexdigest()


BARE = Snapshot("bare", prepare=create_hosts, ready=wait_until_booted)
INSTALLED = Snapshot("installed")
MONITORED = Snapshot("monitored", environment={"HOLDFAST_MONITORING": "1"})
POSTGRESQL = Snapshot("postgresql", inventories=(INVENTORIES / "postgresql",))
VALKEY = Snapshot("valkey", prepare=_install_valkey, ready=_wait_and_load_keys, inventories=(INVENTORIES / "valkey",))


class LabManager:
    """Owns the containers, network, directory and snapshots of the test lab, which is separate from that of `make lab`."""

    def __init__(self, progress: Callable[[str], None] = print) -> None:
        self.name = os.environ.get("HOLDFAST_TEST_LAB") or f"{os.environ.get('HOLDFAST_LAB') or 'holdfast'}-test"
        self.directory = ROOT / f".lab-{self.name}"
        self._store = ROOT / ".cache/snapshots" / self.name
        self._label = {"label": f"holdfast.lab={self.name}"}
        self._progress = progress
        subprocess.run([ROOT / "tools/start-docker"], check=True)
        self._docker = docker.from_env(timeout=900).api
        # The snapshot that the running hosts still match, if any.
        self._clean: tuple[Snapshot, Lab] | None = None
        self._failed: set[str] = set()

    def environment(self, snapshot: Snapshot) -> dict[str, str]:
        """Return the variables that point the lab's inventory at this lab."""
        return {"HOLDFAST_LAB": self.name, "HOLDFAST_LAB_DIR": str(self.directory), **snapshot.variables}

    def provide(self, snapshot: Snapshot) -> Lab:
        """Return a running lab in the state of a snapshot, which is built first if it is missing or obsolete.

        Updates os.environ, because inventory scripts and the fault campaign find the lab there.
        """
        if self._clean and self._clean[0] == snapshot:
            os.environ.update(self.environment(snapshot))
            return self._clean[1]
        self._clean = None
        if not self._is_current(snapshot):
            self._build(snapshot)
        started = time.monotonic()
        os.environ.update(self.environment(snapshot))
        self._restore(snapshot)
        lab = Lab.load(snapshot.inventories)
        snapshot.ready(lab)
        self._progress(f"restored snapshot '{snapshot.name}' in {time.monotonic() - started:.0f} s")
        self._clean = (snapshot, lab)
        return lab

    def adopt(self, snapshot: Snapshot, fingerprint: str) -> None:
        """Save the running hosts as a snapshot, unless they are another kind of lab. fingerprint dates from before they were deployed."""
        if all((os.environ.get(name) or DEFAULTS[name]) == value for name, value in snapshot.variables.items()):
            snapshot.ready(Lab.load(snapshot.inventories))
            self._save(snapshot, fingerprint)

    def invalidate(self) -> None:
        """Record that the hosts may no longer match their snapshot."""
        self._clean = None

    def remove(self) -> None:
        """Remove the hosts, the network and the lab's directory. Snapshots and downloaded packages are kept."""
        self._clean = None
        hosts = self._hosts()
        _run_in_parallel(lambda host: self._docker.remove_container(host["Id"], force=True), hosts)
        for host in hosts:
            _sync_apt_cache("keep", host)
        for network in self._docker.networks(filters=self._label):
            self._docker.remove_network(network["Id"])
        for image in (ROOT / ".cache/disks" / self.name).glob("*.img"):
            get_host_disk(self.name, image.stem).remove()
        Disk(self.directory).remove()
        shutil.rmtree(self.directory, ignore_errors=True)

    def purge(self) -> None:
        """Remove the lab and all of its snapshots."""
        self.remove()
        shutil.rmtree(self._store, ignore_errors=True)
        self._docker.prune_images(filters={**self._label, "dangling": False})

    def _hosts(self) -> list[dict[str, Any]]:
        listed = self._docker.containers(all=True, filters=self._label)
        return [self._docker.inspect_container(container["Id"]) for container in listed]

    def _manifest(self, snapshot: Snapshot) -> dict[str, Any]:
        path = self._store / snapshot.name / "manifest.json"
        return dict(json.loads(path.read_text(encoding="utf-8"))) if path.exists() else {}

    def _is_current(self, snapshot: Snapshot) -> bool:
        manifest = self._manifest(snapshot)
        images = {image["Id"] for image in self._docker.images(filters=self._label)}
        return (
            manifest.get("fingerprint") == snapshot.fingerprint()
            and time.time() - manifest["created"] < MAX_AGE
            and {host["Image"] for host in manifest["hosts"]} <= images
        )

    def _build(self, snapshot: Snapshot) -> None:
        # Otherwise every test that needs a broken snapshot would spend minutes on the same failure.
        assert snapshot.name not in self._failed, f"snapshot '{snapshot.name}' failed to build earlier in this run"
        self._failed.add(snapshot.name)
        fingerprint = snapshot.fingerprint()
        if snapshot.parent:
            self.provide(snapshot.parent)
            self.invalidate()
        else:
            self.remove()
        self._progress(f"building snapshot '{snapshot.name}'; it is reused until the collection changes")
        started = time.monotonic()
        os.environ.update(self.environment(snapshot))
        lab = Lab.load(snapshot.inventories)
        snapshot.prepare(lab)
        snapshot.ready(lab)
        self._save(snapshot, fingerprint)
        self._failed.remove(snapshot.name)
        self._progress(f"built snapshot '{snapshot.name}' in {time.monotonic() - started:.0f} s")

    def _save(self, snapshot: Snapshot, fingerprint: str) -> None:
        target = self._store / snapshot.name
        shutil.rmtree(target, ignore_errors=True)
        target.mkdir(parents=True)
        hosts = self._hosts()
        self._shut_down(hosts)

        def commit(host: dict[str, Any]) -> None:
            host["Image"] = self._docker.commit(host["Id"], "holdfast-snapshot", f"{host['Name'][1:]}-{snapshot.name}")[
                "Id"
            ]

        _run_in_parallel(commit, hosts)
        self._docker.prune_images(filters={**self._label, "dangling": True})
        if self.directory.exists():
            _copy(self.directory, target / "lab")
        (network,) = self._docker.networks(filters=self._label)
        manifest = {"fingerprint": fingerprint, "created": time.time(), "network": network, "hosts": hosts}
        # Written last and renamed, so that an interrupted save leaves no snapshot.
        (target / "manifest.new").write_text(json.dumps(manifest), encoding="utf-8")
        (target / "manifest.new").replace(target / "manifest.json")

    def _shut_down(self, hosts: list[dict[str, Any]]) -> None:
        def shell(host: dict[str, Any], script: str) -> None:
            subprocess.run(["docker", "exec", host["Id"], "sh", "-ec", script], check=True)

        # Replicas stop before the primary, and Patroni before etcd, so that the shutdown causes no failover.
        stop = "! systemctl is-active --quiet patroni || systemctl stop patroni"
        _run_in_parallel(lambda host: shell(host, f'[ "$({PRIMARY} 2>/dev/null)" = t ] || {{ {stop}; }}'), hosts)
        # Without their time stamps, persistent timers do not run the backup jobs that they missed while the snapshot was stored.
        _run_in_parallel(
            lambda host: shell(host, f"{stop}; rm -f /var/lib/systemd/timers/stamp-*; touch {MARKER}"), hosts
        )
        _run_in_parallel(lambda host: self._docker.stop(host["Id"], timeout=120), hosts)

    def _restore(self, snapshot: Snapshot) -> None:
        self.remove()
        manifest, saved = self._manifest(snapshot), self._store / snapshot.name / "lab"
        if snapshot.disks:
            Disk(self.directory).create()
        if saved.exists():
            _copy(saved, self.directory)
        if snapshot.disks:
            subprocess.run(["sync", "--file-system", self.directory], check=True)
        network = manifest["network"]
        self._docker.create_network(self.name, ipam=network["IPAM"], labels=network["Labels"])

        def start(host: dict[str, Any]) -> None:
            _sync_apt_cache("fill", host)
            address = host["NetworkSettings"]["Networks"][self.name]["IPAMConfig"]
            if snapshot.disks:
                disk = get_host_disk(self.name, host["Name"].removeprefix(f"/{self.name}-")).create()
                script = f"rm {MARKER}; cp --archive --parents {' '.join(snapshot.disks)} /mnt; sync --file-system /mnt"
                copy = ["docker", "run", "--rm", "--network=none", f"--volume={disk.path}:/mnt", host["Image"]]
                subprocess.run([*copy, "sh", "-ec", script], check=True)
                host["HostConfig"]["Binds"] += [f"{disk.path}{path}:{path}" for path in snapshot.disks]
            config = {
                **host["Config"],
                "Image": host["Image"],
                "Cmd": ["sh", "-ec", BOOT],
                "HostConfig": host["HostConfig"],
                "NetworkingConfig": {"EndpointsConfig": {self.name: {"IPAMConfig": address}}},
            }
            self._docker.start(self._docker.create_container_from_config(config, host["Name"][1:])["Id"])

        _run_in_parallel(start, manifest["hosts"])


def _sync_apt_cache(action: str, host: dict[str, Any]) -> None:
    """Fill or keep a host's package cache, which is mounted from SUITE/hosts/HOST and is not part of its image."""
    cache = Path(host["HostConfig"]["Binds"][0].partition(":")[0]).parent
    subprocess.run(
        [ROOT / "tools/apt-cache", action, cache.parents[1].name, cache.name], check=True, stdout=subprocess.DEVNULL
    )


def _copy(source: Path, target: Path) -> None:
    # shutil.copytree does not preserve owners.
    subprocess.run(["cp", "--archive", "--no-target-directory", source, target], check=True)


def _run_in_parallel(action: Callable[[Item], object], items: Iterable[Item]) -> None:
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(action, items))


if __name__ == "__main__":
    LabManager().purge()
