# SPDX-License-Identifier: Apache-2.0
"""Real etcd clusters on loopback, over TLS."""

from __future__ import annotations

import contextlib
import json
import subprocess
import time
from pathlib import Path
from typing import Any

from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.client import EtcdConnectionOptions

from support.servers.ports import free_ports
from support.servers.postgresql_releases import unpack
from support.servers.valkey_servers import create_certificates


class EtcdCluster:
    """A cluster of etcd servers over TLS, by name."""

    def __init__(self, directory: Path) -> None:
        programs = unpack("trixie", "etcd-server", "etcd-client") / "run"
        self._program, self._control = programs / "etcd", programs / "etcdctl"
        self._directory = directory
        # With authentication on etcd's gateway refuses client certificates that have a common name.
        self._tls = create_certificates(directory / "tls", name="")
        self.peers: dict[str, str] = {}
        self.clients: dict[str, str] = {}
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        # Bytes that a member's database may take, 0 for etcd's default; and who etcdctl logs in as.
        self.quota = 0
        self.user = ""

    def reserve(self, name: str) -> None:
        """Choose the addresses of a server."""
        peer, client = free_ports(2)
        self.peers[name] = f"https://127.0.0.1:{peer}"
        self.clients[name] = f"https://127.0.0.1:{client}"

    def data(self, name: str) -> Path:
        """Return a server's data directory."""
        return self._directory / name

    def start(self, name: str, initial: str, state: str) -> None:
        """Start a server."""
        ca, own = str(self._tls.ca), str(self._tls.combined)
        files = {"cert-file": own, "key-file": own, "trusted-ca-file": ca, "peer-cert-file": own, "peer-key-file": own,
                 "peer-trusted-ca-file": ca}  # fmt: skip
        options = {
            "name": name, "data-dir": str(self.data(name)), "listen-peer-urls": self.peers[name],
            "initial-advertise-peer-urls": self.peers[name], "listen-client-urls": self.clients[name],
            "advertise-client-urls": self.clients[name], "initial-cluster": initial, "initial-cluster-state": state,
            "quota-backend-bytes": str(self.quota), "heartbeat-interval": "100", "election-timeout": "1000", "log-level": "error", **files,
        }  # fmt: skip
        words = [f"--{option}={value}" for option, value in options.items()]
        self._processes[name] = subprocess.Popen(
            [self._program, *words, "--client-cert-auth", "--peer-client-cert-auth"]
        )

    def bootstrap(self, names: list[str]) -> None:
        """Start servers as a new cluster and wait until it decides."""
        for name in names:
            self.reserve(name)
        for name in names:
            self.start(name, ",".join(f"{other}={self.peers[other]}" for other in names), "new")
        deadline = time.monotonic() + 60
        while not self.is_writable(2):
            assert time.monotonic() < deadline
            time.sleep(0.2)

    def run_etcdctl(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Run etcdctl."""
        files = [f"--cacert={self._tls.ca}", f"--cert={self._tls.combined}", f"--key={self._tls.combined}"]
        running = [self.clients[name] for name, process in self._processes.items() if process.poll() is None]
        login = [f"--user={self.user}"] if self.user else []
        asked = [] if words[0].startswith("--endpoints=") else [f"--endpoints={','.join(running)}"]
        timeouts = ["--dial-timeout=30s", "--command-timeout=30s"]
        command = [str(self._control), *files, *login, *asked, *timeouts, *words]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    @property
    def connection(self) -> EtcdConnectionOptions:
        """How the collection's own client reaches the servers."""
        return EtcdConnectionOptions(
            tuple(self.clients.values()), str(self._tls.ca), str(self._tls.combined), timeout=5
        )

    def is_writable(self, seconds: int = 20) -> bool:
        """Return whether a write succeeds in time."""
        return self.run_etcdctl(f"--command-timeout={seconds}s", "put", "key", "value").returncode == 0

    def revision(self) -> str:
        """Return the newest revision."""
        reported = self.run_etcdctl("endpoint", "status", "--write-out=json").stdout
        return str(max(one["Status"]["header"]["revision"] for one in json.loads(reported)))

    def members(self) -> dict[str, str]:
        """Return what etcdctl lists: `true` for a learner, by peer URL."""
        rows = [line.split(", ") for line in self.run_etcdctl("member", "list").stdout.splitlines()]
        return {row[3]: row[5] for row in rows}

    def stop(self, name: str) -> None:
        """Kill a server."""
        process = self._processes.pop(name)
        process.kill()
        process.wait()

    def close(self) -> None:
        """Kill all servers."""
        for name in list(self._processes):
            with contextlib.suppress(ProcessLookupError):
                self.stop(name)

    def build_member_options(self, name: str, state: str, **options: Any) -> dict[str, Any]:
        """Return the module's options for a member, to be asked of the others."""
        return {
            "name": name,
            "peer_url": self.peers[name],
            "state": state,
            "endpoints": [url for other, url in self.clients.items() if other != name],
            "ca_cert": str(self._tls.ca),
            "client_cert": str(self._tls.combined),
            "wait_timeout": 30,
            **options,
        }
