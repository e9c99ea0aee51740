# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The files in which an import records its progress, the keys that it owns, and what it has overwritten."""

from __future__ import annotations

import contextlib
import itertools
import json
import os
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Any

from ..host.files.content import fsync_path, read_text, replace_file
from ..host.polling import Deadline
from ..valkey.protocol import Word, encode_command, read_reply

# The database number under which function libraries are recorded.
LIBRARIES = -1
# The key file is rewritten once it has this many entries more than twice the number of keys.
SPARE_ENTRIES = 100_000
# A replica that is further behind than this is disconnected (repl-timeout).
DELETION_SECONDS = 60
_RECORD_KEYS = 10_000


class ImportFiles:
    """The directory of an import, which only root can read. Methods raise OSError."""

    def __init__(self, directory: str) -> None:
        self.directory = directory
        self.lock, self.cutover_request, self.keys, self.replaced, self._state = (
            os.path.join(directory, name) for name in ("lock", "cutover", "keys", "replaced", "state.json")
        )

    def read_state(self) -> dict[str, Any]:
        """Return the state, which is empty unless an import has begun."""
        return dict(json.loads(read_text(self._state) or "{}"))

    def save_state(self, **changes: Any) -> None:
        """Update the state. Only the process that holds the lock may do this."""
        replace_file(self._state, json.dumps({**self.read_state(), **changes}), mode=0o600)


def read_records(path: str) -> Iterator[tuple[list[bytes], int]]:
    """Yield the records of a file, which may be missing, and the offset after each. One that was cut short ends the file."""
    with contextlib.suppress(FileNotFoundError, ConnectionError), open(path, "rb") as stream:
        while True:
            yield read_reply(stream), stream.tell()


class RecordFile:
    """A file of records, which are lists of words. Opening it removes a record that was cut short. Methods raise OSError."""

    def __init__(self, path: str) -> None:
        self.path = path
        with open(path, "ab") as stream:
            stream.truncate(max((offset for _record, offset in read_records(path)), default=0))

    def append(self, records: Iterable[Sequence[Word]], *, is_durable: bool = False) -> None:
        """Add records. Unless they are durable, a power failure can lose them."""
        with open(self.path, "ab") as stream:
            stream.writelines(map(encode_command, records))
        if is_durable:
            fsync_path(self.path)


class OwnedKeys:
    """The keys that the import has written, by database. It never changes or deletes any other key in the target.

    A key is recorded before it is written. If a power failure loses the record, the key is reported as one that already exists.
    A deleted key stays recorded for a while, because a failover or a restart of the target can bring it back.
    """

    def __init__(self, path: str) -> None:
        self.by_database: dict[int, set[bytes]] = defaultdict(set)
        self._file, self._entries = RecordFile(path), 0
        self._deleted: dict[tuple[int, bytes], Deadline] = {}
        for (change, database, *keys), _offset in read_records(path):
            self._apply(change, int(database), keys)

    @property
    def databases(self) -> list[int]:
        """The databases that have such keys."""
        return sorted(number for number, keys in self.by_database.items() if keys and number != LIBRARIES)

    @property
    def key_count(self) -> int:
        """The number of keys in all databases, apart from the deleted ones."""
        return sum(len(self.by_database[number]) for number in self.databases) - len(self._deleted)

    def add(self, database: int, keys: Collection[bytes]) -> None:
        """Record keys that are about to be written."""
        self._record(b"+", database, keys)

    def mark_deleted(self, database: int, deleted: Iterable[bytes], present: Iterable[bytes]) -> None:
        """Take note of keys that were deleted and of others that exist, and forget those that were deleted long enough ago."""
        for key in present if self._deleted else ():
            self._deleted.pop((database, key), None)
        for key in deleted:
            self._deleted.setdefault((database, key), Deadline(DELETION_SECONDS))
        old = [pair for pair, _deadline in itertools.takewhile(lambda item: item[1].is_expired, self._deleted.items())]
        for pair in old:
            del self._deleted[pair]
        for number in {number for number, _key in old}:
            self.remove(number, [key for other, key in old if other == number])

    def remove(self, database: int, keys: Collection[bytes]) -> None:
        """Forget keys that have been deleted."""
        self._record(b"-", database, keys)
        if self._entries > 2 * (self.key_count + len(self._deleted)) + SPARE_ENTRIES:
            self._compact()

    def _record(self, change: bytes, database: int, keys: Collection[bytes]) -> None:
        if keys:
            self._file.append([(change, database, *keys)])
            self._apply(change, database, keys)

    def _apply(self, change: bytes, database: int, keys: Collection[bytes]) -> None:
        self._entries += len(keys)
        if change == b"+":
            self.by_database[database].update(keys)
        else:
            self.by_database[database].difference_update(keys)

    def _compact(self) -> None:
        with open(f"{self._file.path}.new", "wb") as stream:
            for database, keys in self.by_database.items():
                stream.writelines(encode_command((b"+", database, *batch)) for batch in split(keys, _RECORD_KEYS))
        fsync_path(stream.name)
        os.replace(stream.name, self._file.path)
        self._entries = self.key_count + len(self._deleted)


def split(keys: Collection[bytes], size: int) -> Iterator[list[bytes]]:
    """Yield batches of keys. The collection may change in the meantime."""
    listed = list(keys)
    for start in range(0, len(listed), size):
        yield listed[start : start + size]
