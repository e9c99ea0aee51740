# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Back up a Valkey cluster from a host that can reach its data ports. Used by modules and scheduled jobs."""

from __future__ import annotations

import contextlib
import datetime
import itertools
import json
import os
import random
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any, NamedTuple

from ...errors import OperationError
from ...host.files.content import replace_file
from ...host.polling import Deadline, sleep
from ...valkey import slot_ranges, value_digest
from ...valkey.connection import (
    ClientPool,
    Command,
    ConnectionOptions,
    Endpoint,
    ReplyError,
    UnreachableError,
    ValkeyError,
    raise_on_error,
)
from ...valkey.sentinel import query_sentinel_group
from ...valkey.topology import ClusterNode, ClusterView, ServerInfo, parse_cluster_nodes, parse_info, parse_server_info
from ..storage import manifest as manifests
from ..storage import store
from ..storage.manifest import Manifest, ManifestFile
from . import backup_planning
from .backup_download import ShardDownloader
from .backup_planning import BackupSource, SnapshotStartPoint
from .replica_stream import ReceivedFile, ReplicaStream

POLL_SECONDS = 0.1
LAG_POLL_SECONDS = 0.001
ATTEMPTS = 5
SAMPLE_BYTES = 16384
# The PEXPIRETIME reply for a missing key.
MISSING_KEY = -2
# INFO fields that indicate a child process, which prevents another fork.
CHILD_PROCESS_FIELDS = (
    "rdb_bgsave_in_progress",
    "aof_rewrite_in_progress",
    "aof_rewrite_scheduled",
    "module_fork_in_progress",
)
# The files of each shard, by its name.
ShardFiles = Mapping[str, Sequence[ReceivedFile]]


@dataclass(frozen=True)
class BackupRequest:
    """A backup request.

    nodes are the seed nodes, of which the first reachable one is queried. set is the backup set ID. source is auto, primary or replica.
    max_pause limits the write pause and wait limits the time for the cluster to become ready, both in seconds. samples is the number
    of keys per shard whose checksums are stored in the manifest. rate is in bytes per second, or None for no limit.
    """

    nodes: tuple[Endpoint, ...]
    cluster: str
    backup_dir: str
    set: str = ""
    kind: str = backup_planning.RDB
    source: str = backup_planning.AUTO
    max_pause: float = 0.5
    wait: float = 60.0
    samples: int = 8
    rate: float | None = None


@dataclass(frozen=True)
class ShardState:
    """The state of a shard during the write pause.

    memory is the dataset size in bytes. tracks_offset is as in SnapshotStartPoint. databases lists the non-empty ones.
    """

    offset: int
    keys: int
    memory: int
    tracks_offset: bool
    samples: tuple[backup_planning.KeySample, ...]
    databases: tuple[int, ...]


class SampleKeyCandidate(NamedTuple):
    """A key that is eligible for sampling."""

    database: int
    key: bytes
    kind: str


@dataclass
class ConsistencyPoint:
    """The consistency point of a backup and each shard's state at that point, by file name. skew and pause are in seconds."""

    moment: datetime.datetime
    shards: dict[str, ShardState]
    skew: float = 0.0
    pause: float = 0.0
    attempts: int = 1


def query_topology(fleet: ClientPool, nodes: Sequence[Endpoint]) -> tuple[ClusterView, Endpoint]:
    """Return the topology reported by the first reachable node, and that node. Raises OperationError."""
    if fleet.options.sentinel_port:
        group = query_sentinel_group(fleet, nodes)
        return group.build_cluster_view(group.primary), group.require_primary()
    errors = []
    for endpoint in nodes:
        try:
            return parse_cluster_nodes(fleet.get_client(endpoint).run_command("CLUSTER", "NODES")), endpoint
        except UnreachableError as error:
            fleet.disconnect(endpoint)
            errors.append(str(error))
    raise OperationError(
        f"No cluster node is reachable: {'; '.join(errors)}", "Recover at least one node, or specify different nodes"
    )


class InconsistentBackupError(OperationError):
    """The shards' files do not show the same point in time, so the backup must start over."""


class _KeySampler:
    """Samples keys from each shard and reads the state of the primaries.

    number is the sample size per shard. endpoint returns a node's address.
    """

    def __init__(self, fleet: ClientPool, number: int, endpoint: Callable[[ClusterNode], Endpoint]) -> None:
        self._fleet = fleet
        self._number = number
        self._endpoint = endpoint

    def read_shard_states(
        self, sources: Sequence[BackupSource], chosen: Mapping[str, Sequence[SampleKeyCandidate]]
    ) -> ConsistencyPoint:
        """Read INFO and the chosen keys from all primaries in parallel."""
        moment = datetime.datetime.now(datetime.UTC)
        requests: dict[Endpoint, list[Command]] = {}
        for source in sources:
            reads = [
                command
                for item in chosen[source.name]
                for command in (
                    ("SELECT", item.database),
                    ("PEXPIRETIME", item.key),
                    value_digest.build_read_command(item.kind, item.key),
                )
            ]
            requests[self._endpoint(source.primary)] = [("INFO",), *reads]
        replies = self._fleet.run_pipelines(requests)
        shards = {}
        for source in sources:
            info, *values = replies[self._endpoint(source.primary)]
            server = parse_server_info(raise_on_error(info))
            fields = parse_info(info)
            shards[source.name] = ShardState(
                offset=server.offset,
                keys=server.keys,
                memory=int(fields.get("used_memory_dataset", server.used_memory)),
                tracks_offset=fields.get("repl_backlog_active") == "1",
                samples=_build_key_samples(chosen[source.name], values),
                databases=server.used_databases,
            )
        return ConsistencyPoint(moment, shards)

    def select_sample_keys(
        self, sources: Sequence[BackupSource], servers: Mapping[str, ServerInfo]
    ) -> dict[str, list[SampleKeyCandidate]]:
        """Select a few small keys from each shard, spread over as many databases as possible."""
        primaries = {self._endpoint(source.primary): source for source in sources}
        picks = {
            w: pick_sample_databases(servers[source.primary.id].used_databases, self._number)
            for w, source in primaries.items()
        }
        random_keys = self._run_commands_per_db(
            {where: [(number, [("RANDOMKEY",)]) for number in mine] for where, mine in picks.items()}
        )
        names = {
            where: sorted(
                {
                    (n, _convert_reply_to_bytes(key))
                    for n, [key] in zip(picks[where], keys, strict=True)
                    if key is not None
                }
            )
            for where, keys in random_keys.items()
        }
        sized = self._run_commands_per_db(
            {w: [(n, [("TYPE", key), ("MEMORY", "USAGE", key)]) for n, key in keys] for w, keys in names.items()}
        )
        small = {
            where: [
                SampleKeyCandidate(number, key, kind)
                for (number, key), (kind, size) in zip(names[where], replies, strict=True)
                if kind in value_digest.TYPES and (size or SAMPLE_BYTES) < SAMPLE_BYTES
            ]
            for where, replies in sized.items()
        }
        dumps = self._run_commands_per_db(
            {where: [(i.database, [("DUMP", i.key)]) for i in items] for where, items in small.items()}
        )
        return {
            primaries[where].name: [
                item
                for item, [payload] in zip(items, dumps[where], strict=True)
                if payload is not None and value_digest.has_no_field_expiry(_convert_reply_to_bytes(payload))
            ]
            for where, items in small.items()
        }

    def _run_commands_per_db(
        self, requests: Mapping[Endpoint, Sequence[tuple[int, Sequence[Command]]]]
    ) -> dict[Endpoint, list[list[Any]]]:
        """Run (database, commands) groups on all servers in parallel and return the replies by group. Raises ValkeyError."""
        replies = self._fleet.run_pipelines(
            {w: [c for number, group in groups for c in (("SELECT", number), *group)] for w, groups in requests.items()}
        )
        return {
            where: _split_replies_by_database([len(group) for _n, group in requests[where]], results)
            for where, results in replies.items()
        }


@contextlib.contextmanager
def pause_writes(fleet: ClientPool, primaries: Sequence[Endpoint], max_pause: float) -> Iterator[Callable[[], float]]:
    """Pause writes on all primaries, and yield a function that returns the seconds elapsed since the pause was requested.

    The pause ends with the block, or expires on the servers after max_pause seconds.
    """
    pause = Deadline(max_pause)
    try:
        fleet.broadcast(primaries, "CLIENT", "PAUSE", int(max_pause * 1000), "WRITE")
        yield lambda: pause.elapsed
    finally:
        if fleet.options.sentinel_port:
            # Wait for the pause to expire. CLIENT UNPAUSE would also cancel a switchover's pause, which would lose writes.
            sleep(pause.remaining)
        else:
            _resume_writes(fleet, primaries)


def _resume_writes(fleet: ClientPool, primaries: Sequence[Endpoint]) -> None:
    """Resume writes on all reachable primaries, even if some connections have failed."""
    try:
        fleet.broadcast(primaries, "CLIENT", "UNPAUSE")
        return
    except ValkeyError:
        fleet.close()
    unreachable = fleet.connect(primaries)
    fleet.run_pipelines({where: [("CLIENT", "UNPAUSE")] for where in primaries if where not in unreachable})


class BackupSession:
    """A backup in progress. wait_for_source_nodes sets `servers` and `sources` for each attempt."""

    def __init__(self, request: BackupRequest, options: ConnectionOptions) -> None:
        self.request = request
        self.options = options
        self.fleet = ClientPool(options)
        self.servers: dict[str, ServerInfo] = {}
        self.sources: tuple[BackupSource, ...] = ()
        self.start_time = datetime.datetime.now(datetime.UTC)
        self._seed = request.nodes[0]
        self._sampler = _KeySampler(self.fleet, request.samples, self.get_endpoint)

    def close(self) -> None:
        """Close all connections."""
        self.fleet.close()

    def get_endpoint(self, node: ClusterNode) -> Endpoint:
        """Return the address for connecting to a node."""
        return self._seed if node.is_myself else Endpoint(node.address, node.port)

    def require_same_topology(self, view: ClusterView) -> None:
        """Raise InconsistentBackupError if the topology has changed since the sources were chosen. Raises ValkeyError."""
        views = _query_topology_views(self, view)
        if problem := backup_planning.find_backup_blocker(views):
            raise InconsistentBackupError(problem)
        if any(other.topology_digest != view.topology_digest for other in views):
            raise InconsistentBackupError("roles or slots changed during the backup")

    def query_configuration(self) -> dict[str, Any]:
        """Return the server configuration: ACL users with hashed passwords, and settings with secrets redacted."""
        primaries = {self.get_endpoint(source.primary): source for source in self.sources}
        replies = self.fleet.run_pipelines({where: [("ACL", "LIST"), ("CONFIG", "GET", "*")] for where in primaries})
        servers = []
        for where, (_users, settings) in replies.items():
            words = raise_on_error(settings)
            kept = backup_planning.redact_settings(dict(zip(words[::2], words[1::2], strict=True)))
            servers.append({"node": primaries[where].primary.id, "endpoint": str(where), "settings": kept})
        return {"users": raise_on_error(next(iter(replies.values()))[0]), "servers": servers}

    def wait_for_source_nodes(self) -> ClusterView:
        """Wait until the cluster can be backed up, choose the sources, and return the topology. Raises OperationError, ValkeyError."""
        deadline = Deadline(self.request.wait)
        while True:
            try:
                view, problem = self._select_source_nodes()
            except (OperationError, UnreachableError) as error:
                if deadline.is_expired:
                    raise
                problem = str(error)
            if not problem:
                return view
            if not deadline.wait_to_retry(POLL_SECONDS):
                raise OperationError(
                    f"The cluster was not ready within {self.request.wait:.0f} s: {problem}",
                    "Nothing was written. Run holdfast.persistence.check, repair the cluster and retry",
                )

    def _select_source_nodes(self) -> tuple[ClusterView, str]:
        view, self._seed = query_topology(self.fleet, self.request.nodes)
        problem = backup_planning.find_backup_blocker([view])
        problem = problem or backup_planning.find_backup_blocker([view, *_query_topology_views(self, view)])
        if problem:
            return view, problem
        members = {node.id: self.get_endpoint(node) for node in view.members if not node.is_failed}
        unreachable = self.fleet.connect(members.values())
        infos = self.fleet.broadcast([where for where in members.values() if where not in unreachable], "INFO")
        self.servers = {name: parse_server_info(infos[where]) for name, where in members.items() if where in infos}
        self.sources = backup_planning.select_source_nodes(view, self.servers, self.request.source)
        nodes = [source.node for source in self.sources]
        busy = ", ".join(node.endpoint for node in nodes if _is_fork_in_progress(parse_info(infos[members[node.id]])))
        return view, f"a background save or AOF rewrite is already running on {busy}" if busy else ""

    @contextlib.contextmanager
    def open_streams(self) -> Iterator[dict[str, ReplicaStream]]:
        """Yield a replication stream for each shard, by file name. Raises ValkeyError."""
        streams, follow = {}, self.request.kind == backup_planning.AOF
        with contextlib.ExitStack() as cleanup:
            for source in self.sources:
                version = self.servers[source.node.id].version_text
                stream = ReplicaStream(self.get_endpoint(source.node), self.options, version, follow=follow)
                streams[source.name] = cleanup.enter_context(contextlib.closing(stream))
            yield streams

    def start_snapshots(self, streams: Mapping[str, ReplicaStream]) -> ConsistencyPoint:
        """Start all snapshots during one write pause. Raises InconsistentBackupError, ValkeyError."""
        chosen = self._sampler.select_sample_keys(self.sources, self.servers)
        forks: list[SnapshotStartPoint] = []
        with self._pause_writes() as elapsed:
            point = self._sampler.read_shard_states(self.sources, chosen)
            for source in self.sources:
                if source.is_replica:
                    self._wait_for_replica_offset(source, point.shards[source.name].offset, elapsed)
                streams[source.name].request_sync()
            for name, stream in streams.items():
                begun = stream.wait_for_snapshot_start(self.request.max_pause - elapsed())
                shard = point.shards[name]
                at = elapsed() if begun else self.request.max_pause
                forks.append(SnapshotStartPoint(shard.offset, stream.offset, shard.tracks_offset, at))
        times = [fork.elapsed for fork in forks]
        point.skew, point.pause = max(times) - min(times), elapsed()
        if problem := backup_planning.find_snapshot_mismatch(forks, self.request.max_pause):
            raise InconsistentBackupError(problem)
        return point

    def read_end_offsets(self, publish: Callable[[Mapping[str, int]], None]) -> ConsistencyPoint:
        """Read all shard offsets during one write pause. Raises InconsistentBackupError, ValkeyError.

        publish is called with the offsets before writes resume, so that the downloads stop at the right position.
        """
        chosen = self._sampler.select_sample_keys(self.sources, self.servers)
        with self._pause_writes() as elapsed:
            begin = elapsed()
            point = self._sampler.read_shard_states(self.sources, chosen)
            point.skew = elapsed() - begin
            publish({name: shard.offset for name, shard in point.shards.items()})
            known = elapsed()
        point.pause = elapsed()
        forks = [
            SnapshotStartPoint(shard.offset, shard.offset, shard.tracks_offset, known)
            for shard in point.shards.values()
        ]
        if problem := backup_planning.find_snapshot_mismatch(forks, self.request.max_pause):
            raise InconsistentBackupError(problem)
        return point

    def _pause_writes(self) -> contextlib.AbstractContextManager[Callable[[], float]]:
        primaries = [self.get_endpoint(source.primary) for source in self.sources]
        return pause_writes(self.fleet, primaries, self.request.max_pause)

    def _wait_for_replica_offset(self, source: BackupSource, offset: int, elapsed: Callable[[], float]) -> None:
        """Wait for a replica to reach the primary's offset. Any remaining lag is detected later from the snapshot offset."""
        client = self.fleet.get_client(self.get_endpoint(source.node))
        deadline = Deadline(self.request.max_pause / 2 - elapsed())
        while not deadline.is_expired:
            if parse_server_info(client.run_command("INFO")).offset >= offset:
                return
            # The replica sends no notification, so its offset must be polled.
            deadline.wait_to_retry(LAG_POLL_SECONDS)


def _query_topology_views(session: BackupSession, view: ClusterView) -> list[ClusterView]:
    """Return the topology reported by each primary or, in replication mode, by the Sentinels."""
    if session.options.sentinel_port:
        return [query_topology(session.fleet, session.request.nodes)[0]]
    seen = session.fleet.broadcast([session.get_endpoint(node) for node in view.primaries], "CLUSTER", "NODES")
    return [parse_cluster_nodes(text) for text in seen.values()]


def pick_sample_databases(filled: Sequence[int], number: int) -> list[int]:
    """Choose a non-empty database for each sample: round-robin, or at random if there are more databases than samples."""
    if len(filled) > number:
        return random.sample(filled, number)
    return list(itertools.islice(itertools.cycle(filled), number))


def _split_replies_by_database(sizes: Sequence[int], replies: Sequence[Any]) -> list[list[Any]]:
    """Split replies into groups of the given sizes, dropping the SELECT reply before each group. Raises ReplyError."""
    remaining = iter([raise_on_error(reply) for reply in replies])
    return [[next(remaining) for _reply in range(size + 1)][1:] for size in sizes]


def _build_key_samples(
    chosen: Sequence[SampleKeyCandidate], replies: Sequence[Any]
) -> tuple[backup_planning.KeySample, ...]:
    """Build samples from the expiry and value replies, skipping keys that no longer exist."""
    samples = []
    for item, selected, expires, value in zip(chosen, replies[::3], replies[1::3], replies[2::3], strict=True):
        raise_on_error(selected)
        if isinstance(value, ReplyError) or raise_on_error(expires) == MISSING_KEY:
            # The key has changed type or has been deleted.
            continue
        key, sha256 = (
            item.key.decode("utf-8", "surrogateescape"),
            value_digest.hash_value(item.kind, _convert_reply_to_bytes(value)),
        )
        samples.append(backup_planning.KeySample(key, item.kind, expires, sha256, item.database))
    return tuple(samples)


def _convert_reply_to_bytes(reply: Any) -> Any:
    """Convert the strings in a reply back to their original bytes."""
    if isinstance(reply, str):
        return reply.encode("utf-8", "surrogateescape")
    return [_convert_reply_to_bytes(item) for item in reply] if isinstance(reply, list) else reply


def _is_fork_in_progress(info: Mapping[str, str]) -> bool:
    return any(info.get(name, "0") != "0" for name in CHILD_PROCESS_FIELDS)


@dataclass(frozen=True)
class CompletedBackup:
    """A completed backup and its path."""

    path: str
    manifest: Manifest


def take_backup(request: BackupRequest, options: ConnectionOptions) -> CompletedBackup:
    """Take a backup. The caller must hold the engine's lock.

    Raises OperationError, ValkeyError, OSError. A failure leaves nothing behind that could be mistaken for a backup.
    """
    with contextlib.closing(BackupSession(request, options)) as session:
        store.remove_partial_backups(request.backup_dir, backup_planning.ENGINE)
        problem = ""
        for attempt in range(1, ATTEMPTS + 1):
            try:
                return _try_backup(session, attempt)
            except InconsistentBackupError as error:
                problem = str(error)
        raise OperationError(
            f"Failed to take a consistent snapshot of all shards after {ATTEMPTS} attempts. In the last attempt, {problem}",
            "No backup was created. Increase max_pause, or check whether another process is pausing clients or migrating slots",
        )


def _try_backup(session: BackupSession, attempt: int) -> CompletedBackup:
    """Attempt a backup. Raises InconsistentBackupError if another attempt may succeed."""
    request, view = session.request, session.wait_for_source_nodes()
    label = manifests.generate_backup_label(
        datetime.datetime.now(datetime.UTC),
        taken=store.list_backup_directories(request.backup_dir, backup_planning.ENGINE),
    )
    download = _download_rdb if request.kind == backup_planning.RDB else _download_aof
    with (
        session.open_streams() as streams,
        store.stage_backup(request.backup_dir, backup_planning.ENGINE, label) as directory,
    ):
        point, files = download(session, view, streams, directory)
        point.attempts = attempt
        manifest = _build_manifest(session, view, point, files, label=label, directory=directory)
        return CompletedBackup(store.finish_backup(directory, manifest), manifest)


def _download_rdb(
    session: BackupSession, view: ClusterView, streams: Mapping[str, ReplicaStream], directory: str
) -> tuple[ConsistencyPoint, ShardFiles]:
    """Download snapshots taken at the same point in time."""
    point = session.start_snapshots(streams)
    session.require_same_topology(view)
    with ShardDownloader(streams, directory, session.request.rate, follow=False) as downloader:
        return point, downloader.wait_for_files()


def _download_aof(
    session: BackupSession, view: ClusterView, streams: Mapping[str, ReplicaStream], directory: str
) -> tuple[ConsistencyPoint, ShardFiles]:
    """Download each shard's snapshot and its subsequent writes up to a common point in time."""
    request = session.request
    for stream in streams.values():
        stream.request_sync()
    for stream in streams.values():
        if not stream.wait_for_snapshot_start(request.wait):
            raise OperationError(
                f"{stream.endpoint} did not start a snapshot within {request.wait:.0f} s", "Check the server log"
            )
    with ShardDownloader(streams, directory, request.rate, follow=True) as downloader:
        downloader.wait_for_snapshots()
        point = session.read_end_offsets(downloader.set_stream_end_offsets)
        session.require_same_topology(view)
        return point, downloader.wait_for_files()


def _build_manifest(
    session: BackupSession,
    view: ClusterView,
    point: ConsistencyPoint,
    received: ShardFiles,
    *,
    label: str,
    directory: str,
) -> Manifest:
    """Build the manifest for the downloaded files. Raises OperationError."""
    sources = session.sources
    problem = backup_planning.find_slot_coverage_problem(source.slots for source in sources)
    if problem:
        raise OperationError(f"The backup is invalid: {problem}", "The files were discarded. Retry the backup")
    declared = os.path.join(directory, backup_planning.SERVERS_FILE)
    replace_file(declared, json.dumps(session.query_configuration(), indent=1) + "\n", mode=0o600)
    files = [(item.path, item.bytes, item.sha256) for items in received.values() for item in items]
    files.append((declared, os.path.getsize(declared), store.hash_file(declared)))
    newest = max(session.servers[source.node.id].version for source in sources)
    return Manifest(
        engine=backup_planning.ENGINE,
        kind=session.request.kind,
        cluster=session.request.cluster,
        label=label,
        set=session.request.set,
        start=manifests.format_timestamp(
            point.moment if session.request.kind == backup_planning.RDB else session.start_time
        ),
        end=manifests.format_timestamp(datetime.datetime.now(datetime.UTC)),
        position={
            "moment": manifests.format_timestamp(point.moment),
            "held_ms": round(point.pause * 1000, 1),
            "skew_ms": round(point.skew * 1000, 1),
            "attempts": point.attempts,
            "signature": view.topology_digest,
            "shards": [
                _build_shard_manifest_entry(source, point.shards[source.name], received[source.name], directory)
                for source in sources
            ],
        },
        versions={"valkey": ".".join(map(str, newest)), "rdb": max(items[0].rdb for items in received.values())},
        files=tuple(ManifestFile(os.path.relpath(path, directory), size, checksum) for path, size, checksum in files),
        extras={"keys": sum(shard.keys for shard in point.shards.values())},
    )


def _build_shard_manifest_entry(
    source: BackupSource, state: ShardState, files: Sequence[ReceivedFile], directory: str
) -> dict[str, Any]:
    return {
        "file": os.path.relpath(files[0].path, directory),
        "slots": slot_ranges.format_ranges(source.slots),
        "node": source.primary.id,
        "primary": source.primary.endpoint,
        "source": source.node.endpoint,
        "offset": state.offset,
        "offset_counted": state.tracks_offset,
        "keys": state.keys,
        "memory": state.memory,
        "databases": list(state.databases),
        "samples": [asdict(sample) for sample in state.samples],
    }
