# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Runtime context of a backup job: host configuration, locks and the current Patroni topology."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import socket
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ...errors import OperationError
from ...host.files.content import create_directories, replace_file
from ...host.files.lock import try_lock
from ...host.polling import poll
from ...patroni.cluster import PatroniCluster, PatroniMember, parse_cluster
from ...patroni.rest import PatroniClient, PatroniError

CONFIG = "/etc/holdfast/backup.json"
JOBS = "/etc/holdfast/backup-jobs.json"
LOCKS = "/run/holdfast/locks"
PATRONI_SECONDS = 5


@dataclass(frozen=True)
class JobResult:
    """The result of a job. labels lists the new backups by engine. If skipped is true, message gives the reason."""

    message: str
    labels: Mapping[str, Sequence[str]]
    bytes: int = 0
    skipped: bool = False


@dataclass(frozen=True)
class BackupContext:
    """The host configuration written by the role. set is the optional backup set ID of this run."""

    config: Mapping[str, Any]
    set: str = ""

    @property
    def cluster(self) -> str:
        """Name of the cluster."""
        return self.config["cluster"]

    @property
    def addresses(self) -> list[str]:
        """Addresses of the cluster's database and backup hosts."""
        return list(self.config.get("addresses", ()))

    @property
    def repository_locations(self) -> list[str]:
        """Locations of the cluster's pgBackRest repositories in object stores."""
        return list(self.config.get("repository_locations", ()))

    @property
    def backup_dir(self) -> str:
        """Directory for file-based backups, or an empty string if this host stores none."""
        return self.config["backup_dir"]

    @property
    def state_dir(self) -> str:
        """Directory that stores the last result of each job."""
        return self.config["state_dir"]

    @property
    def user(self) -> str:
        """User that runs the jobs, or an empty string for the calling user."""
        return self.config.get("user", "")

    @property
    def data_dirs(self) -> list[str]:
        """Directories of the databases that run on this host."""
        return list(self.config.get("data_dirs", ()))

    @property
    def candidates(self) -> list[str]:
        """Addresses of the hosts that can run jobs with `where: first`, in order. This host is an empty string."""
        return list(self.config.get("candidates", [""]))

    def require_config_section(self, name: str) -> Mapping[str, Any]:
        """Return a configuration section. Raises OperationError if it is missing."""
        section = self.config.get(name)
        if not section:
            raise OperationError(
                f"This job cannot run on this host because {CONFIG} has no {name} section. Run site.yml"
            )
        return section


def load_backup_context(path: str = CONFIG) -> BackupContext:
    """Return the configuration of this host. Raises OperationError."""
    try:
        with open(path, encoding="utf-8") as file:
            return BackupContext(json.load(file))
    except (OSError, ValueError) as error:
        raise OperationError(f"Cannot read {path}: {error}. Run site.yml") from error


@contextlib.contextmanager
def hold_host_lock(name: str, seconds: float, owner: str, shared: bool = False) -> Iterator[None]:
    """Hold a host-wide lock during the block. The kernel releases it if the process exits. Raises OperationError on timeout."""
    create_directories(LOCKS)
    path = os.path.join(LOCKS, f"{name}.lock")
    descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        if not try_lock(descriptor, seconds, shared=shared):
            holder = os.pread(descriptor, 200, 0).decode(errors="replace").strip() or "another job"
            raise OperationError(
                f"The {name} lock is still held by {holder} after {seconds:.0f} s. Retry when the lock is released"
            )
        if not shared:
            os.ftruncate(descriptor, 0)
            os.pwrite(descriptor, f"{owner} (process {os.getpid()})".encode(), 0)
        yield
    finally:
        os.close(descriptor)


def query_patroni_cluster(context: BackupContext) -> PatroniCluster:
    """Return the current Patroni topology. Raises OperationError if no member responds."""
    patroni = context.require_config_section("patroni")
    errors = []
    for url in patroni["urls"]:
        try:
            client = PatroniClient(url, patroni["ca_cert"], patroni["client_cert"], PATRONI_SECONDS)
            return parse_cluster(client.get("/cluster"))
        except (PatroniError, OperationError) as error:
            errors.append(str(error))
    raise OperationError(f"No Patroni member is reachable: {'; '.join(errors)}")


def find_healthy_leader(cluster: PatroniCluster) -> PatroniMember | None:
    """Return the leader, unless it is missing or unhealthy."""
    return next((member for member in cluster.members if member.is_leader and member.is_healthy), None)


def wait_for_leader(context: BackupContext, seconds: float) -> PatroniCluster:
    """Wait for a healthy leader and return the cluster. Raises OperationError on timeout."""
    for _attempt in poll(seconds, 1):
        try:
            cluster = query_patroni_cluster(context)
            if find_healthy_leader(cluster):
                return cluster
            problem = "The cluster has no healthy leader"
        except OperationError as error:
            problem = str(error)
    raise OperationError(f"Timed out after {seconds:.0f} s. {problem}")


def rank_dump_sources(cluster: PatroniCluster, prefer: str = "replica") -> list[PatroniMember]:
    """Return the members to dump from, in order of preference.

    prefer is `replica` or `primary`. Replicas are sorted by lag, then by name.
    """
    healthy = [member for member in cluster.members if member.is_healthy]
    replicas = sorted(
        (member for member in healthy if not member.is_leader),
        key=lambda member: (member.lag is None, member.lag or 0, member.name),
    )
    leaders = [member for member in healthy if member.is_leader]
    return [*replicas, *leaders] if prefer == "replica" else [*leaders, *replicas]


def find_skip_reason(cluster: PatroniCluster, member: str, where: str) -> str:
    """Return the reason to skip a job on this member, or an empty string. `where` is `primary` or `replica`."""
    healthy = [item for item in cluster.members if item.is_healthy]
    leaders = [item.name for item in healthy if item.is_leader]
    replicas = sorted(item.name for item in healthy if not item.is_leader)
    # Fall back to the primary if there is no replica.
    chosen = leaders[:1] if where == "primary" or not replicas else replicas[:1]
    if not chosen:
        raise OperationError("The Patroni cluster has no healthy member that can run this job")
    return "" if chosen[0] == member else f"{where} jobs currently run on {chosen[0]}"


def find_first_running_member(context: BackupContext) -> str:
    """Return the address of the first candidate whose PostgreSQL accepts connections, or an empty string for this host or for none."""
    for address in context.candidates:
        with contextlib.suppress(OSError):
            socket.create_connection(
                (address or "127.0.0.1", context.config["postgresql"]["port"]), PATRONI_SECONDS
            ).close()
            return address
    return ""


def require_free_space(path: str, needed: int, purpose: str) -> None:
    """Raise OperationError if a directory is not writable or has fewer than `needed` bytes free."""
    try:
        create_directories(path, 0o750)
        with tempfile.TemporaryFile(dir=path) as file:
            file.write(b"x" * 4096)
            file.flush()
            os.fsync(file.fileno())
        free = shutil.disk_usage(path).free
    except OSError as error:
        raise OperationError(
            f"Cannot write to {path}: {error.strerror}. Nothing was started. "
            "Check that the disk is mounted and has free space, or change backup_dir"
        ) from error
    if free < needed:
        raise OperationError(
            f"{path} has {free >> 20} MiB free, but {purpose} needs about {needed >> 20} MiB. Nothing was started. "
            "Free up disk space (holdfast-backup prune), or move backup_dir to a larger disk"
        )


def get_job_state_path(context: BackupContext, name: str) -> str:
    """Return the path of a job's last result."""
    return os.path.join(context.state_dir, f"{name}.json")


def write_job_state(context: BackupContext, name: str, content: Mapping[str, Any]) -> None:
    """Write a job's state atomically."""
    create_directories(context.state_dir)
    text = json.dumps({"host": socket.gethostname(), **content}, indent=1)
    replace_file(get_job_state_path(context, name), f"{text}\n", mode=0o644)
