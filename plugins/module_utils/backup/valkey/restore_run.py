# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Restore a Valkey cluster from a local backup in time-limited runs. Progress is saved to a file, so any run can be interrupted."""

from __future__ import annotations

import contextlib
import json
import math
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from threading import Event, Lock

from ...errors import OperationError
from ...formatting import format_count
from ...host.files.content import create_directories, replace_file
from ...host.polling import Deadline
from ...host.progress import unfinished_restore
from ...host.progress.progress_file import ProgressFile
from ...valkey import databases
from ...valkey.connection import ClientPool, ConnectionOptions, Endpoint, ValkeyError
from ...valkey.topology import DATABASES_SETTING, ClusterView, ServerInfo, parse_info, parse_keyspace, parse_server_info
from ..storage import store
from ..storage.manifest import Manifest
from . import backup_planning, backup_run, restore_planning, temporary_server
from .restore_planning import BackupShard, RestoreState, ShardProgress
from .restore_replay import ShardKeyCopier
from .temporary_server import TemporaryServer

SAVE_SECONDS = 0.5


@dataclass(frozen=True)
class RestoreRequest:
    """A restore request.

    label defaults to the newest backup. existing is refuse, replace or flush. compare is the number of keys to verify per shard (0 for
    all). parallel is the number of concurrent shards. budget is a time limit in seconds, or None. program is the local valkey-server.
    choice is one of unfinished_restore.CHOICES.
    """

    nodes: tuple[Endpoint, ...]
    cluster: str
    backup_dir: str
    label: str = ""
    existing: str = restore_planning.REFUSE
    compare: int = 1000
    parallel: int = 2
    budget: float | None = None
    program: str = temporary_server.SERVER
    choice: str = unfinished_restore.AUTO


class _RestoreStateFile:
    """The state file that preserves restore progress between runs."""

    def __init__(self, path: str) -> None:
        self.path = path

    def read(self) -> RestoreState | None:
        """Return the state of the last restore, or None if there was none."""
        try:
            with open(self.path, encoding="utf-8") as file:
                return restore_planning.parse_state(json.load(file))
        except FileNotFoundError:
            return None
        except ValueError as error:
            raise OperationError(f"Cannot parse {self.path}: {error}", "Delete the file") from error

    def save(self, state: RestoreState) -> RestoreState:
        """Save the state and return it."""
        create_directories(os.path.dirname(self.path), 0o750)
        replace_file(self.path, json.dumps(restore_planning.serialize_state(state), indent=1) + "\n", mode=0o600)
        return state

    def delete(self) -> None:
        """Delete the state file."""
        with contextlib.suppress(FileNotFoundError):
            os.unlink(self.path)


class TargetCluster:
    """The target cluster of a restore."""

    def __init__(self, nodes: Sequence[Endpoint], fleet: ClientPool) -> None:
        self._nodes = nodes
        self.fleet = fleet

    def require_ready_topology(self) -> ClusterView:
        """Return the topology. Raises OperationError if the cluster is not ready, or ValkeyError."""
        view, _entry = backup_run.query_topology(self.fleet, self._nodes)
        problem = backup_planning.find_backup_blocker([view])
        if problem:
            raise OperationError(
                f"The cluster is not ready for a restore: {problem}", "Repair the cluster, then rerun the playbook"
            )
        return view

    def build_topology_reader(self, fleet: ClientPool) -> Callable[[], ClusterView]:
        """Return a function that reads the topology over the given connections and fails if any slot is unassigned."""

        def inspect() -> ClusterView:
            view, _entry = backup_run.query_topology(fleet, self._nodes)
            if view.unassigned_slots:
                raise OperationError(
                    "Some hash slots are unassigned",
                    "Repair the cluster, then rerun the playbook to resume the restore",
                )
            return view

        return inspect

    def query_primaries(self, view: ClusterView) -> dict[str, ServerInfo]:
        """Return the INFO data of each primary, by node ID. Raises ValkeyError."""
        where = {node.id: Endpoint(node.address, node.port) for node in view.primaries}
        infos = self.fleet.broadcast(where.values(), "INFO")
        return {node: parse_server_info(infos[endpoint]) for node, endpoint in where.items()}

    def delete_all_keys(self, view: ClusterView) -> None:
        """Delete all keys in the cluster."""
        self.fleet.broadcast([Endpoint(node.address, node.port) for node in view.primaries], "FLUSHALL")

    def require_enough_databases(self, directory: str, shards: tuple[BackupShard, ...], view: ClusterView) -> None:
        """Raise OperationError if the cluster has too few databases for the backup."""
        with open(os.path.join(directory, backup_planning.SERVERS_FILE), encoding="utf-8") as file:
            needed = restore_planning.count_needed_databases(shards, json.load(file))
        where = {node.endpoint: Endpoint(node.address, node.port) for node in view.primaries}
        setting = "databases" if self.fleet.options.sentinel_port else DATABASES_SETTING
        reported = self.fleet.broadcast(where.values(), "CONFIG", "GET", setting)
        limits = {name: databases.parse_database_count(reported[endpoint]) for name, endpoint in where.items()}
        problem = restore_planning.find_database_shortage(needed, limits, setting)
        if problem:
            raise OperationError(
                problem,
                f"Nothing was changed. Set {setting} in valkey_settings, or restore into another cluster",
            )

    def count_persistent_keys(self, view: ClusterView) -> int:
        """Return the number of keys without a TTL. Raises ValkeyError."""
        replies = self.fleet.broadcast(
            [Endpoint(node.address, node.port) for node in view.primaries], "INFO", "keyspace"
        )
        keyspace = [space for text in replies.values() for space in parse_keyspace(parse_info(text)).values()]
        return sum(space.keys - space.expiring for space in keyspace)


def find_valid_backup(directory: str, label: str, *, deep: bool) -> tuple[str, Manifest]:
    """Validate a backup, by default the latest, and return its path and manifest. deep verifies checksums. Raises OperationError."""
    known = store.list_backup_labels(directory, backup_planning.ENGINE)
    if not label:
        good = [item for item in store.list_backups(directory, backup_planning.ENGINE) if not item.problems]
        if not good:
            raise OperationError(
                f"{directory} contains no valid Valkey backups", "Take a backup, or fetch an off-site copy"
            )
        label = good[-1].label
    if label not in known:
        raise OperationError(
            f"Backup {label} was not found in {directory}",
            f"Nothing was changed. Available backups: {', '.join(known[-10:]) or 'none'}",
        )
    backup = store.inspect_backup(directory, backup_planning.ENGINE, label, deep=deep)
    if backup.problems or backup.manifest is None:
        raise OperationError(
            f"{backup.path} is damaged: {'; '.join(backup.problems)}",
            "Nothing was changed. Restore another backup, or fetch an intact copy of this one",
        )
    return backup.path, backup.manifest


def require_enough_memory(shards: tuple[BackupShard, ...], servers: Mapping[str, ServerInfo], *, flushed: bool) -> None:
    """Raise OperationError if the data exceeds the cluster's maxmemory or a shard does not fit in this host's memory."""
    wanted = sum(shard.memory for shard in shards)
    limits = [server.max_memory for server in servers.values()]
    used = 0 if flushed else sum(server.used_memory for server in servers.values())
    if all(limits) and used + wanted > sum(limits):
        raise OperationError(
            f"The backup needs {wanted >> 20} MiB on top of the {used >> 20} MiB already in use, but the total maxmemory of all"
            f" {len(servers)} primaries is {sum(limits) >> 20} MiB",
            "Nothing was changed. Increase maxmemory or add shards",
        )
    if not restore_planning.compute_shard_concurrency([shard.memory for shard in shards], read_available_memory(), 1):
        raise OperationError(
            f"The largest shard is {max(shard.memory for shard in shards) >> 20} MiB, but this host has only"
            f" {read_available_memory() >> 20} MiB of memory available",
            "Nothing was changed. Run the restore on a host with more memory",
        )


@contextlib.contextmanager
def add_leftover_servers_to_errors(directory: str) -> Iterator[None]:
    """Extend errors with a list of the temporary servers that remain running for the next attempt."""
    try:
        yield
    except (OperationError, ValkeyError) as error:
        left = temporary_server.list_leftover_server_dirs(directory)
        if not left:
            raise
        hours = temporary_server.LIFETIME_SECONDS // 3600
        remedy = (
            f"The temporary servers in {', '.join(left)} will keep running for up to {hours} h so that the restore can resume. "
            "To stop them, roll back the restore with action=rollback"
        )
        raise OperationError(str(error).rstrip("."), remedy) from error


def _should_resume_restore(request: RestoreRequest, last: RestoreState | None) -> bool:
    earlier = restore_planning.describe_unfinished_restore(last)
    resumes = unfinished_restore.should_resume_restore(request.choice, earlier)
    if earlier and not resumes and not request.label:
        raise OperationError(
            f"{earlier} is unfinished, and the latest backup may be the one that it took of the previous data",
            "Nothing was changed. Choose the backup with restore_label",
        )
    return resumes


def _reject_pre_restore_backup(latest: str, last: RestoreState | None) -> None:
    if last and not last.returning and latest == last.before:
        raise OperationError(
            f"The latest backup, {latest}, contains the data that the last restore replaced",
            f"Nothing was changed. To repeat that restore, set restore_label={last.label}. To undo it, set restore_action=rollback",
        )


class RestoreSession:
    """One run of a restore."""

    def __init__(self, request: RestoreRequest, options: ConnectionOptions) -> None:
        self.request = request
        self.options = options
        self.state_file = _RestoreStateFile(os.path.join(request.backup_dir, restore_planning.STATE_FILE))
        self.target = TargetCluster(request.nodes, ClientPool(options))
        self._budget = Deadline(math.inf if request.budget is None else request.budget)

    def close(self) -> None:
        """Close all connections."""
        self.target.fleet.close()

    def plan_restore(self) -> tuple[RestoreState, Manifest, ClusterView]:
        """Return the starting point of a new or resumed restore. Changes nothing. Raises OperationError."""
        last = self.state_file.read()
        view = self.target.require_ready_topology()
        members = [node.id for node in view.members]
        resumes = _should_resume_restore(self.request, last)
        label = self.request.label or (last.label if last and resumes else "")
        is_resuming = resumes and restore_planning.is_resumable_restore(last, label, members)
        if last and resumes and not is_resuming:
            raise OperationError(
                f"A restore of {last.label} is unfinished ({self.state_file.path})",
                f"Resume that restore (label={last.label}) or roll it back (action=rollback) before starting another",
            )
        path, manifest = find_valid_backup(self.request.backup_dir, label, deep=not is_resuming)
        if not label:
            _reject_pre_restore_backup(manifest.label, last)
        servers = self.target.query_primaries(view)
        problem = restore_planning.find_version_problem(
            manifest.versions["valkey"],
            temporary_server.detect_valkey_version(self.request.program),
            {view.nodes_by_id[node].endpoint: server.version for node, server in servers.items()},
        )
        if problem:
            raise OperationError(problem, "Nothing was changed. Restore to servers that run the same version or later")
        shards = restore_planning.parse_shards(manifest)
        self.target.require_enough_databases(path, shards, view)
        if is_resuming and last is not None:
            return last, manifest, view
        require_enough_memory(shards, servers, flushed=self.request.existing == restore_planning.FLUSH)
        keys = sum(server.keys for server in servers.values())
        if keys and self.request.existing == restore_planning.REFUSE:
            raise OperationError(
                f"The cluster already contains {format_count(keys, 'key')}",
                "Nothing was changed. Restore into an empty cluster, or set restore_existing "
                "(module option: existing) to 'replace' or 'flush'",
            )
        state = RestoreState(
            manifest.label, tuple(sorted(members)), self.request.existing if keys else restore_planning.REFUSE
        )
        return state, manifest, view

    def is_out_of_time(self) -> bool:
        """Return whether this run has exhausted its time budget."""
        return self._budget.is_expired

    def run_restore(self) -> tuple[RestoreState, int]:
        """Restore until finished or out of time, and return the state and the backup's key count.

        Raises OperationError, ValkeyError, OSError.
        """
        state, manifest, view = self.plan_restore()
        shards = restore_planning.parse_shards(manifest)
        total = sum(shard.keys for shard in shards)
        before = state.seconds
        if self.request.choice == unfinished_restore.RESTART and (last := self.state_file.read()):
            _stop_temporary_servers(self.request, self.options, last.label)
        state = self.state_file.save(self._back_up_and_flush_cluster(self.state_file.save(state), view))
        directory = os.path.join(self.request.backup_dir, backup_planning.ENGINE, state.label)
        pending = [shard for shard in shards if not state.parts.get(shard.name, ShardProgress()).done]
        with add_leftover_servers_to_errors(directory):
            with ProgressFile("Restoring keys", unit="keys", total=total, first=state.keys) as note:
                restorer = _ShardRestorer(self, state, directory, manifest.kind, note)
                restorer.restore_shards(pending)
            state = replace(restorer.state, seconds=before + self._budget.elapsed)
            if all(state.parts.get(shard.name, ShardProgress()).done for shard in shards):
                self._check_key_count(state)
                state = replace(state, reached=restore_planning.DONE)
        return self.state_file.save(state), total

    def _back_up_and_flush_cluster(self, state: RestoreState, view: ClusterView) -> RestoreState:
        """Back up the existing data, then flush it if requested."""
        if state.reached == restore_planning.PLANNED:
            if state.existing != restore_planning.REFUSE:
                kept = backup_run.take_backup(
                    backup_run.BackupRequest(self.request.nodes, self.request.cluster, self.request.backup_dir),
                    self.options,
                )
                state = replace(state, before=kept.manifest.label)
            state = self.state_file.save(replace(state, reached=restore_planning.BACKED_UP))
        if state.reached == restore_planning.BACKED_UP:
            if state.existing == restore_planning.FLUSH:
                self.target.delete_all_keys(view)
            state = self.state_file.save(replace(state, reached=restore_planning.READY))
        return state

    def _check_key_count(self, state: RestoreState) -> None:
        """Raise OperationError if the cluster has fewer keys without a TTL than the backup."""
        lost = restore_planning.count_lost_keys(
            state, self.target.count_persistent_keys(self.target.require_ready_topology())
        )
        if lost:
            raise OperationError(
                f"{lost} restored keys without a TTL are missing from the cluster",
                "Find out what is deleting keys, then rerun the restore with restore_existing=flush and restore_unfinished=restart",
            )

    def require_saved_state(self) -> RestoreState:
        """Return the state of the most recent restore. Raises OperationError if there is none."""
        state = self.state_file.read()
        if state is None:
            raise OperationError(
                f"No previous restore was found in {self.request.backup_dir}", "There is nothing to roll back"
            )
        return state

    def start_rollback(self) -> RestoreState:
        """Start rolling back the last restore. The returned state refers to the pre-restore backup, if there is one.

        Raises OperationError if there is nothing to roll back.
        """
        state = self.require_saved_state()
        if state.returning and state.reached == restore_planning.DONE:
            raise OperationError(
                "The last restore has already been rolled back", "To restore a backup, specify its label"
            )
        # Clients may have changed the keys that an interrupted rollback has loaded, so it starts over unless it is told to resume.
        if not state.returning or self.request.choice in (unfinished_restore.FAIL, unfinished_restore.RESTART):
            state = self._abandon_restore_and_plan_rollback(state)
        self.request = replace(self.request, label=state.label, choice=unfinished_restore.AUTO)
        return state

    def _abandon_restore_and_plan_rollback(self, state: RestoreState) -> RestoreState:
        _stop_temporary_servers(self.request, self.options, state.label)
        view = self.target.require_ready_topology()
        if not set(state.cluster).intersection(node.id for node in view.members):
            raise OperationError(
                f"Backup {state.label} was restored into a different cluster", "Specify a node in the restored cluster"
            )
        rollback = restore_planning.plan_rollback(state)
        if rollback.label:
            return self.state_file.save(rollback)
        if rollback.existing == restore_planning.FLUSH:
            self.target.delete_all_keys(view)
        self.state_file.delete()
        return rollback


def read_available_memory() -> int:
    """Return this host's available memory in bytes."""
    with open("/proc/meminfo", encoding="ascii") as file:
        fields = dict(line.split(":", 1) for line in file)
    return int(fields["MemAvailable"].split()[0]) << 10


class _ShardRestorer:
    """Restores shards in parallel."""

    def __init__(
        self, session: RestoreSession, state: RestoreState, directory: str, kind: str, note: ProgressFile
    ) -> None:
        self.state = state
        self._note = note
        self._session = session
        self._directory = directory
        self._kind = kind
        self._lock = Lock()
        self._stop = Event()
        self._next_save = Deadline(SAVE_SECONDS)

    def restore_shards(self, shards: list[BackupShard]) -> None:
        """Restore shards until finished or out of time. Raises the first error."""
        number = restore_planning.compute_shard_concurrency(
            [s.memory for s in shards], read_available_memory(), self._session.request.parallel
        )
        with ThreadPoolExecutor(max(1, number)) as pool:
            jobs = [pool.submit(self._restore_shard_unless_stopped, shard) for shard in shards]
            for job in jobs:
                job.result()

    def _should_stop(self) -> bool:
        return self._stop.is_set() or self._session.is_out_of_time()

    def _save_progress(self, name: str, part: ShardProgress, *, now: bool = False) -> None:
        with self._lock:
            self.state = self.state.replace_shard_progress(name, part)
            self._note.publish(self.state.keys)
            if now or self._next_save.is_expired:
                self._session.state_file.save(self.state)
                self._next_save.restart()

    def _restore_shard_unless_stopped(self, shard: BackupShard) -> None:
        try:
            if not self._should_stop() or not self.state.parts:
                self._restore_shard(shard)
        except BaseException:
            self._stop.set()
            raise

    def _restore_shard(self, shard: BackupShard) -> None:
        request = self._session.request
        source = TemporaryServer(self._directory, shard, self._kind, self._session.options, request.program)
        with source.stop_on_error():
            client = source.connect()
        with contextlib.closing(client), ClientPool(self._session.options) as fleet:
            part = self.state.parts.get(shard.name, ShardProgress())
            with source.stop_on_error():
                if not self._wait_until_shard_loaded(source, client):
                    return
            keys, expired, keyspace = source.count_loaded_keys(client)
            server = parse_server_info(client.run_command("INFO")).run_id
            if part.server != server:
                persistent = sum(number - expiring for number, expiring in keyspace.values())
                part = ShardProgress(server, lasting=persistent, loaded=keys, expired=expired)
                if not shard.has_expected_key_count(self._kind, keys + expired, keyspace):
                    source.stop()
                    raise OperationError(
                        f"{shard.file} has {keys + expired} keys, but the manifest records {shard.keys}",
                        "Restore another backup",
                    )
            replay = ShardKeyCopier(client, fleet, self._session.target.build_topology_reader(fleet))
            part = replay.copy_keys(
                part, sorted(keyspace), self._should_stop, lambda step: self._save_progress(shard.name, step)
            )
            if not part.done:
                self._save_progress(shard.name, part, now=True)
                return
            compared, differing = replay.compare_keys(request.compare, sorted(keyspace))
            if differing:
                source.stop()
                raise OperationError(
                    f"{len(differing)} of {compared} keys from {shard.file} are missing or different in the cluster,"
                    f" including {differing[0]}",
                    "Find out what is writing to the cluster, then rerun with restore_existing=flush and restore_unfinished=restart",
                )
        source.stop()
        self._save_progress(shard.name, replace(part, compared=compared), now=True)

    def _wait_until_shard_loaded(self, source: TemporaryServer, client: temporary_server.UnixSocketClient) -> bool:
        """Wait for the file to load within the time budget. Always wait briefly so that short runs still make progress."""
        while not source.wait_until_data_loaded(client, 0.5):
            if self._should_stop():
                return False
        return True


def _stop_temporary_servers(request: RestoreRequest, options: ConnectionOptions, label: str) -> None:
    """Stop the temporary servers left by an interrupted run."""
    backup = store.inspect_backup(request.backup_dir, backup_planning.ENGINE, label)
    if backup.manifest is None:
        return
    for shard in restore_planning.parse_shards(backup.manifest):
        TemporaryServer(backup.path, shard, backup.manifest.kind, options, request.program).stop()
