# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Make the target's keys and function libraries equal to those of the source."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence

from ..backup.valkey.restore_planning import compute_hash_slot
from ..errors import AggregateError
from ..formatting import list_unaccepted_obstacles
from ..valkey.functions import LIST_COMMAND
from ..valkey.protocol import encode_command
from ..valkey.topology import DATABASES_SETTING, parse_pairs
from . import planning, values
from .keyspace import SCAN_KEYS, KeyCommandError, Keyspace, Server
from .records import LIBRARIES, ImportFiles, OwnedKeys, RecordFile, read_records, split
from .values import Features, Part, Value

# Before version 7, an expiration time is calculated from the TTL and the clock, which are read at different moments.
EXPIRY_TOLERANCE_MILLISECONDS = 1000
# Commands are sent once they add up to this size.
SEND_BYTES = 1 << 20
# Replies that wait to be read count toward the source's maxmemory, so batches are sized to return about this much.
BATCH_BYTES = 1 << 20
Found = dict[bytes, Value]
_SET = b"*3\r\n$3\r\nSET\r\n$%d\r\n%b\r\n$%d\r\n%b\r\n"


def group_by_servers(
    source: Keyspace, target: Keyspace, database: int, keys: Iterable[bytes]
) -> Iterator[tuple[Server, Server, list[bytes]]]:
    """Yield the keys that each pair of servers has in common, with the database selected on both."""
    groups: dict[tuple[Server, Server], list[bytes]] = {}
    if len(source.servers) == len(target.servers) == 1:
        groups[source.servers[0], target.servers[0]] = list(keys)
    else:
        for key in keys:
            slot = compute_hash_slot(key)
            groups.setdefault((source.owners[slot], target.owners[slot]), []).append(key)
    for (origin, destination), group in groups.items():
        yield origin.select(database), destination.select(database), group


def count_databases(target: Keyspace) -> int:
    """Return the number of databases that the target offers."""
    reply = target.servers[0].run("CONFIG", "GET", DATABASES_SETTING if target.is_cluster else "databases")
    return int(reply[1]) if reply else 1


def read_libraries(servers: Iterable[Server]) -> dict[bytes, bytes]:
    """Return the code of the function libraries that any of the servers has, by name."""
    libraries = (parse_pairs(library) for server in servers for library in server.run(*LIST_COMMAND))
    return {library[b"library_name"]: library[b"library_code"] for library in libraries}


def find_obstacles(source: Keyspace, target: Keyspace, report: Callable[[int], None]) -> list[tuple[str, str]]:
    """Examine every key of both sides before an import, and change nothing. report receives the number of keys so far."""
    databases = count_databases(target)
    difference = (source.servers[0].query_time() - target.servers[0].query_time()) / 1000
    found = [
        *planning.find_lasting_obstacles(source.summary, target.summary, databases),
        *planning.find_initial_obstacles(source.summary, target.summary, difference),
    ]
    if not all(name for name, _message in found):
        return found
    kinds: Counter[bytes] = Counter()
    examples: dict[bytes, bytes] = {}
    conflicts, conflict = 0, b""
    for database in [number for number in source.summary.keys if number < databases]:
        for server, keys in source.scan(database):
            types = server.run_for_keys("TYPE", keys)
            kinds.update(types)
            examples.update(zip(types, keys, strict=True))
            report(kinds.total())
        for _server, keys in target.scan(database):
            for origin, _destination, group in group_by_servers(source, target, database, keys):
                shared = _select_existing(origin, group)
                conflicts, conflict = conflicts + len(shared), max([conflict, *shared])
    unknown = sorted(kinds.keys() - {b"none", *values.FIRST_PART})
    found += [planning.describe_unknown_type(kind, kinds[kind], examples[kind]) for kind in unknown]
    found += [planning.describe_conflict(conflicts, conflict)] if conflicts else []
    wanted = read_libraries(source.servers) if source.summary.version >= (7, 0) else {}
    if names := [name for name, code in read_libraries(target.servers).items() if wanted.get(name, code) != code]:
        found.append(planning.describe_conflict(len(names), names[0], "function library name"))
    return found


def _select_existing(server: Server, keys: Sequence[bytes]) -> list[bytes]:
    return [key for key, exists in zip(keys, server.run_for_keys("EXISTS", keys), strict=True) if exists]


class KeyCopier:
    """Compares and writes the values of keys on one pair of servers. Methods raise the errors of Server.

    A key that changes while it is read can be copied incompletely, so the caller must compare every key after it was written.
    last_error has the latest error reply that such a change could have caused. report is called for each part of a large key.
    """

    def __init__(self, report: Callable[[int], None]) -> None:
        self._report, self.features, self.last_error = report, Features(True, False), ""

    def iterate_parts(self, server: Server, key: bytes, value: Value) -> Iterator[Part]:
        """Yield the parts of a value. Raises KeyCommandError."""
        for part in values.iterate_parts(server, key, value, self.features):
            yield part
            self._report(0)

    def select_different(self, origin: Server, destination: Server, found: Found) -> Found:
        """Return the keys whose copies differ. One that has expired by the target's clock needs no copy."""
        copies, now = values.read_values(destination, list(found), True), destination.query_time()
        return {
            key: value
            for (key, value), copy in zip(found.items(), copies, strict=True)
            if not (copy == value and values.is_complete(value, self.features))
            and not (self._is_equal(origin, destination, key, value, copy) if copy else 0 <= value[2] <= now)
        }

    def _is_equal(self, origin: Server, destination: Server, key: bytes, value: Value, copy: Value) -> bool:
        tolerance = 0 if self.features.is_recent else EXPIRY_TOLERANCE_MILLISECONDS
        if value[0] != copy[0] or abs(value[2] - copy[2]) > tolerance:
            return False
        try:
            digest = values.compute_digest(value[0], self.iterate_parts(origin, key, value))
            return digest == values.compute_digest(value[0], self.iterate_parts(destination, key, copy))
        except KeyCommandError as error:
            self.last_error = str(error)
            return False

    def write(self, origin: Server, destination: Server, found: Found) -> None:
        """Copy keys."""
        commands, size = [], 0
        for command in self._iterate_commands(origin, found):
            commands.append(command)
            if (size := size + len(command)) >= SEND_BYTES:
                self._send(destination, commands)
                commands, size = [], 0
        self._send(destination, commands)

    def _send(self, destination: Server, commands: Sequence[bytes]) -> None:
        try:
            destination.run_all(commands)
        except KeyCommandError as error:
            # The other commands have run. If the key still differs at the cutover, that reports the error.
            self.last_error = str(error)

    def _iterate_commands(self, origin: Server, found: Found) -> Iterator[bytes]:
        for key, value in found.items():
            kind, start, expires = value
            if kind == b"string" and len(start) < values.FIRST_BYTES:
                yield _SET % (len(key), key, len(start), start)
                if expires >= 0:
                    yield encode_command((b"PEXPIREAT", key, expires))
                continue
            try:
                yield from map(
                    encode_command, values.iterate_commands(key, self.iterate_parts(origin, key, value), expires)
                )
            except KeyCommandError as error:
                self.last_error = str(error)


class Synchronizer:
    """Decides which keys to copy or delete. Methods raise the errors of Server, and OSError.

    accepted is import_accept. report receives the number of keys done, which is 0 for each part of a large one.
    """

    def __init__(
        self,
        source: Keyspace,
        target: Keyspace,
        files: ImportFiles,
        accepted: Collection[str],
        report: Callable[[int], None],
    ) -> None:
        self._source, self._target, self._accepted, self._report = source, target, accepted, report
        self.owned, self._replaced, self.copier = OwnedKeys(files.keys), RecordFile(files.replaced), KeyCopier(report)
        self.streams: set[bytes] = set()
        self._database_count, self._evictions, self._batch_size = count_databases(target), target.count_evictions(), 16
        self.refresh()

    def refresh(self) -> None:
        """Check that both sides still have the same primaries, and that the target can hold what the source has."""
        self._source.refresh()
        self._target.refresh()
        source, target = self._source.summary, self._target.summary
        self._require_accepted(*planning.find_lasting_obstacles(source, target, self._database_count))
        can_copy = source.has_field_ttl_commands and target.has_field_ttl_commands
        self.copier.features = Features(
            source.version >= (7, 0), can_copy and bool(source.field_ttls or target.field_ttls)
        )
        self.databases = [one for one in sorted({*source.keys, *self.owned.databases}) if one < self._database_count]

    def _require_accepted(self, *obstacles: tuple[str, str]) -> None:
        if problems := list_unaccepted_obstacles(obstacles, self._accepted):
            raise AggregateError(problems)

    def _iterate_batches(self, database: int, keys: Sequence[bytes]) -> Iterator[tuple[Server, Server, list[bytes]]]:
        """Yield keys with their servers, in batches whose size follows from the replies to the last one."""
        done = 0
        while batch := keys[done : done + self._batch_size]:
            before = sum(server.received_bytes for server in self._source.servers)
            yield from group_by_servers(self._source, self._target, database, batch)
            size = (sum(server.received_bytes for server in self._source.servers) - before) / len(batch)
            self._batch_size = max(
                1, min(int(BATCH_BYTES / size), 2 * max(len(batch), self._batch_size // 2), SCAN_KEYS)
            )
            if self._target.count_evictions() > self._evictions:
                self._require_accepted(("memory", "The target is full and evicts keys. Add memory or shards"))
            done += len(batch)
            self._report(len(batch))

    def copy_new_keys(self) -> None:
        """Copy every key that the import has not written yet."""
        for database in self.databases:
            owned = self.owned.by_database[database]
            for _server, keys in self._source.scan(database):
                new = [key for key in keys if key not in owned]
                self._report(len(keys) - len(new))
                for origin, destination, group in self._iterate_batches(database, new):
                    found = self._read_source(origin, group)
                    self._claim(destination, database, list(found))
                    self.copier.write(origin, destination, found)

    def reconcile(self, database: int, keys: Collection[bytes]) -> list[bytes]:
        """Compare keys, and copy or delete those that differ. Return the ones that were copied."""
        copied: list[bytes] = []
        owned = self.owned.by_database[database]
        for origin, destination, group in self._iterate_batches(database, list(keys)):
            found = self._read_source(origin, group)
            deleted = [key for key in group if key not in found and key in owned]
            destination.run_for_keys("UNLINK", deleted)
            self.owned.mark_deleted(database, deleted, found)
            self._claim(destination, database, [key for key in found if key not in owned])
            different = self.copier.select_different(origin, destination, found)
            self.copier.write(origin, destination, different)
            copied += different
        return copied

    def _read_source(self, origin: Server, keys: Sequence[bytes]) -> Found:
        """Return the start of the value of each key that is to be imported."""
        read = values.read_values(origin, keys, self.copier.features.is_recent)
        found = {key: value for key, value in zip(keys, read, strict=True) if value}
        for key, kind in [(key, value[0]) for key, value in found.items() if value[0] != b"string"]:
            if kind == b"stream":
                self.streams.add(key)
            elif kind not in values.FIRST_PART:
                self._require_accepted(planning.describe_unknown_type(kind, 1, key))
                del found[key]
        return found

    def _claim(self, destination: Server, database: int, keys: Sequence[bytes]) -> None:
        """Record keys as the import's own. Those that the target has are saved for a rollback, if they may be overwritten."""
        if existing := _select_existing(destination, keys):
            self._require_accepted(planning.describe_conflict(len(existing), existing[0]))
            features = Features(True, bool(self._target.summary.field_ttls))
            records = (
                (database, key, *command)
                for key in existing
                for value in filter(None, values.read_values(destination, [key], True))
                for command in values.iterate_commands(
                    key, values.iterate_parts(destination, key, value, features), value[2]
                )
            )
            self._replaced.append(records, is_durable=True)
        self.owned.add(database, keys)

    def reconcile_libraries(self) -> None:
        """Give every primary the source's function libraries, and delete the imported ones that the source no longer has."""
        wanted = read_libraries(self._source.servers) if self.copier.features.is_recent else {}
        owned = self.owned.by_database[LIBRARIES]
        for server in self._target.servers:
            loaded = read_libraries([server])
            # A function can move to another library, and its name must be free by then.
            for name in owned & loaded.keys():
                if wanted.get(name) != loaded[name]:
                    server.run("FUNCTION", "DELETE", name)
            for name, code in wanted.items():
                if name in loaded and name not in owned and loaded[name] != code:
                    self._require_accepted(planning.describe_conflict(1, name, "function library name"))
                    self._replaced.append(
                        [(LIBRARIES, name, "FUNCTION", "LOAD", "REPLACE", loaded[name])], is_durable=True
                    )
                if loaded.get(name) != code:
                    self.owned.add(LIBRARIES, [name])
                    server.run("FUNCTION", "LOAD", "REPLACE", code)
        self.owned.remove(LIBRARIES, owned.difference(wanted))


def undo_import(target: Keyspace, files: ImportFiles) -> None:
    """Delete the imported keys and libraries, and restore what they replaced. It can be repeated."""
    owned = OwnedKeys(files.keys)
    for database in owned.databases:
        for batch in split(owned.by_database[database], SCAN_KEYS):
            for server, _same, keys in group_by_servers(target, target, database, batch):
                server.run_for_keys("UNLINK", keys)
    for server in target.servers:
        for name in owned.by_database[LIBRARIES].intersection(read_libraries([server])):
            server.run("FUNCTION", "DELETE", name)
    for (number, key, *command), _offset in read_records(files.replaced):
        is_library = int(number) == LIBRARIES
        for server in target.servers if is_library else [target.owners[compute_hash_slot(key)].select(int(number))]:
            server.run(*command)
