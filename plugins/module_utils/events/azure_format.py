# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Decode Akka.Persistence.Azure journals and snapshots, and plan incremental reads. No I/O.

Events are keyed by escaped persistence ID and 19-digit sequence number. Each actor's partition also stores its highest sequence number.
The table's two kinds of index partitions are ignored. Snapshots are stored as blobs (petabridge/Akka.Persistence.Azure
src/Akka.Persistence.Azure/Util, TableEntities). Payloads are protobuf envelopes (akkadotnet/akka.net src/protobuf/Persistence.proto).
"""

from __future__ import annotations

import bisect
import hashlib
import itertools
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple
from urllib.parse import quote, unquote

from ..errors import OperationError

HIGHEST_NUMBER_KEY = "highestSequenceNr"
IDS_INDEX = "allPersistenceIdsIdx"
TAGS_INDEX, AFTER_TAGS_INDEX = "eventTagIdx-", "eventTagIdx."
# Lower and upper bounds of the key ranges around the index partitions, so that Azure does not scan the indexes.
_KEY_RANGES = (
    ("", f"PartitionKey lt '{IDS_INDEX}'"),
    (f"PartitionKey gt '{IDS_INDEX}'", f"PartitionKey lt '{TAGS_INDEX}'"),
    (f"PartitionKey ge '{AFTER_TAGS_INDEX}'", ""),
)
_NUMBER = re.compile(r"^\d{19}$")
_SNAPSHOT = re.compile(r"^snapshot-(.*)-(\d{19})$", re.DOTALL)


def to_partition_key(persistence_id: str) -> str:
    """Return the partition key that the plugin uses for an actor. Keys can collide, for example for `//` and `$`."""
    return persistence_id.replace("$", "$$").replace("/", "$")


def guess_persistence_id(partition: str) -> str:
    """Guess the persistence ID of a partition that has no event envelope to read it from."""
    return re.sub(r"\$\$|\$", lambda found: "$" if found[0] == "$$" else "/", partition)


def parse_sequence_number(row_key: str) -> int:
    """Return the sequence number of an event row, or 0 for any other row."""
    return int(row_key) if _NUMBER.match(row_key) else 0


class SerializedPayload(NamedTuple):
    """A serialized application payload with its serializer ID and manifest."""

    data: bytes
    serializer: int
    manifest: str


class JournalEvent(NamedTuple):
    """A decoded event. `adapter` is the event adapter manifest, `writer` the actor incarnation ID, and `ticks` the timestamp."""

    persistence_id: str
    number: int
    content: SerializedPayload
    adapter: str = ""
    writer: str = ""
    ticks: int = 0


def _decode_varint(data: bytes, at: int) -> tuple[int, int]:
    value = shift = 0
    while True:
        byte = data[at]
        at += 1
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value, at
        shift += 7


def _decode_protobuf_fields(data: bytes) -> dict[int, int | bytes]:
    """Decode a protobuf message into fields keyed by number. Varints become ints, and other types bytes. Raises OperationError."""
    found: dict[int, int | bytes] = {}
    at, end = 0, len(data)
    try:
        while at < end:
            key, at = _decode_varint(data, at)
            kind = key & 7
            if kind == 0:
                found[key >> 3], at = _decode_varint(data, at)
                continue
            size, at = _decode_varint(data, at) if kind == 2 else ({1: 8, 5: 4}[kind], at)
            found[key >> 3] = data[at : at + size]
            at += size
    except (IndexError, KeyError):
        at = end + 1
    if at != end:
        raise OperationError("the payload is not an Akka.Persistence envelope")
    return found


def _get_bytes_field(fields: Mapping[int, int | bytes], number: int) -> bytes:
    value = fields.get(number, b"")
    return value if isinstance(value, bytes) else b""


def _get_int_field(fields: Mapping[int, int | bytes], number: int) -> int:
    value = fields.get(number, 0)
    signed = value if isinstance(value, int) else 0
    return signed - (1 << 64) if signed >> 63 else signed


def decode_payload(payload: bytes) -> SerializedPayload:
    """Decode a PersistentPayload, which is also the format of snapshot blobs. Raises OperationError."""
    fields = _decode_protobuf_fields(payload)
    return SerializedPayload(
        _get_bytes_field(fields, 2), _get_int_field(fields, 1), _get_bytes_field(fields, 3).decode()
    )


def decode_event(envelope: bytes) -> JournalEvent:
    """Decode a PersistentMessage. Raises OperationError."""
    fields = _decode_protobuf_fields(envelope)
    if 1 not in fields or 3 not in fields:
        raise OperationError("the payload is not an Akka.Persistence envelope (missing content or persistence ID)")
    stamp = fields.get(14, 0)
    return JournalEvent(
        persistence_id=_get_bytes_field(fields, 3).decode(),
        number=_get_int_field(fields, 2),
        content=decode_payload(_get_bytes_field(fields, 1)),
        adapter=_get_bytes_field(fields, 12).decode(),
        writer=_get_bytes_field(fields, 13).decode(),
        ticks=(stamp >> 1) ^ -(stamp & 1) if isinstance(stamp, int) else 0,
    )


def parse_tags(text: str) -> list[str]:
    """Parse the tags property of an event row."""
    return [tag for tag in text.split(";") if tag]


@dataclass(frozen=True)
class SnapshotBlob:
    """A snapshot blob in the container. `ticks` is the snapshot time."""

    name: str
    persistence_id: str
    number: int
    ticks: int


def parse_snapshot_blob(name: str, directory: str, metadata: Mapping[str, str]) -> SnapshotBlob | None:
    """Parse a snapshot blob entry, or return None for any other blob. `directory` is the plugin's optional path prefix."""
    prefix = f"{directory.strip('/')}/" if directory.strip("/") else ""
    match = _SNAPSHOT.match(name.removeprefix(prefix)) if name.startswith(prefix) else None
    if match is None:
        return None
    ticks = next((value for key, value in metadata.items() if key.lower() == "timestamp"), "0")
    return SnapshotBlob(name, unquote(match[1]), int(match[2]), int(ticks))


def find_snapshot_id_collisions(ids: Iterable[str], blobs: Iterable[SnapshotBlob]) -> dict[str, str]:
    """Map each ID for which the plugin recovers the wrong snapshot to that snapshot's owner.

    The plugin matches blob names by prefix and picks the highest sequence number, so account-2 can recover account-20's snapshot.
    """
    newest: dict[str, SnapshotBlob] = {}
    for item in blobs:
        existing = newest.get(item.persistence_id)
        if existing is None or (item.number, item.ticks) > (existing.number, existing.ticks):
            newest[item.persistence_id] = item
    names = sorted((quote(name, safe=""), name) for name in newest)
    found = {}
    for persistence_id in ids:
        prefix = quote(persistence_id, safe="")
        matching = names[bisect.bisect_left(names, (prefix,)) : bisect.bisect_left(names, (prefix + "\x7f",))]
        chosen = max(matching, key=lambda pair: (newest[pair[1]].number, newest[pair[1]].ticks), default=None)
        if chosen and chosen[1] != persistence_id:
            found[persistence_id] = chosen[1]
    return found


@dataclass
class ActorEventSummary:
    """An actor's sequence number range, event count, and highest sequence number ever used."""

    first: int = 0
    last: int = 0
    events: int = 0
    highest: int = 0


@dataclass
class TableSummary:
    """A summary of the table by partition, in Azure's sort order.

    newest: time of the latest event, in ticks.
    unrecognized: rows that do not belong to an actor.
    half_written: partitions whose tags Azure rejected because the ID contains `/`, which is invalid in a key. The write was reported
        to the actor as failed, but the event is in the journal.
    """

    actors: dict[str, ActorEventSummary] = field(default_factory=dict)
    newest: int = 0
    unrecognized: list[str] = field(default_factory=list)
    half_written: set[str] = field(default_factory=set)

    def add_row(self, partition: str, row_key: str, highest: int, ticks: int, tags: str = "") -> None:
        """Record a row. Rows must arrive in order within a partition, and duplicate events are ignored."""
        number = parse_sequence_number(row_key)
        if not number and row_key != HIGHEST_NUMBER_KEY:
            self.unrecognized.append(f"{partition} {row_key}")
            return
        actor = self.actors.get(partition) or self.actors.setdefault(partition, ActorEventSummary())
        actor.highest = max(actor.highest, highest, number)
        self.newest = max(self.newest, ticks)
        if tags and "/" in guess_persistence_id(partition):
            self.half_written.add(partition)
        if number > actor.last:
            actor.first = actor.first or number
            actor.last = number
            actor.events += 1

    def merge(self, other: TableSummary) -> None:
        """Merge in the summary of other partitions."""
        self.actors |= other.actors
        self.newest = max(self.newest, other.newest)
        self.unrecognized += other.unrecognized
        self.half_written |= other.half_written


def _find_key_range(partition: str) -> int:
    return (partition > IDS_INDEX) + (partition >= AFTER_TAGS_INDEX)


def _quote_odata_string(text: str) -> str:
    return "'" + text.replace("'", "''") + "'"


def build_key_range_filters(partitions: Iterable[str] = (), number: int = 1) -> list[str]:
    """Return ordered filters that together cover all non-index rows.

    The known `partitions` are used as split points to produce about `number` ranges of similar size.
    """
    # Azure may sort non-ASCII keys differently from Python, which would cause rows to be read twice.
    known = sorted(one for one in partitions if one.isascii() and not one.startswith((IDS_INDEX, TAGS_INDEX)))
    cuts = sorted({known[len(known) * index // number] for index in range(1, number)}) if known else []
    found = []
    for zone, (low, high) in enumerate(_KEY_RANGES):
        here = [_quote_odata_string(cut) for cut in cuts if _find_key_range(cut) == zone]
        lows = [low, *(f"PartitionKey ge {cut}" for cut in here)]
        highs = [*(f"PartitionKey lt {cut}" for cut in here), high]
        found += [" and ".join(filter(None, both)) for both in zip(lows, highs, strict=True)]
    return found


@dataclass(frozen=True)
class PartitionQuery:
    """A read of one partition after a sequence number, or of an inclusive partition range. `events` is the expected count."""

    first: str
    last: str
    after: int = 0
    events: int = field(default=0, compare=False)

    @property
    def odata_filter(self) -> str:
        """The Azure Table query filter for this read."""
        if self.first == self.last:
            return (
                f"PartitionKey eq {_quote_odata_string(self.first)} and RowKey gt '{self.after:019}' and RowKey lt ':'"
            )
        return f"PartitionKey ge {_quote_odata_string(self.first)} and PartitionKey le {_quote_odata_string(self.last)}"


def plan_partition_queries(summary: TableSummary, reached: Mapping[str, int]) -> list[PartitionQuery]:
    """Plan reads covering every event after the `reached` sequence numbers. Adjacent unread partitions are merged into one read."""
    found: list[PartitionQuery] = []
    can_merge = False
    for partition, actor in summary.actors.items():
        after = reached.get(partition, 0)
        if actor.last <= after:
            can_merge = can_merge and not actor.events
            continue
        before = found[-1] if found else None
        if before and after == 0 and can_merge and _find_key_range(before.last) == _find_key_range(partition):
            found[-1] = PartitionQuery(before.first, partition, events=before.events + actor.events)
        else:
            found.append(PartitionQuery(partition, partition, after, min(actor.events, actor.last - after)))
        can_merge = after == 0
    return found


@dataclass(frozen=True)
class EventChecksum:
    """The range, count and checksum of an actor's consecutive events in an archive. `sha256` is a hash of the per-event hashes."""

    persistence_id: str
    first: int
    last: int
    events: int
    sha256: str


def compute_resume_seq_numbers(
    known: Mapping[str, int], checksums: Iterable[EventChecksum], summary: TableSummary
) -> dict[str, int]:
    """Return the last sequence number per partition that PostgreSQL and pending archives cover without a gap."""
    found = {to_partition_key(name): number for name, number in known.items()}
    for checksum in checksums:
        partition = to_partition_key(checksum.persistence_id)
        existing = found.get(partition, 0)
        begins = summary.actors[partition].first if partition in summary.actors else 1
        if checksum.first <= max(existing + 1, begins):
            found[partition] = max(existing, checksum.last)
    return found


class ChecksumAccumulator:
    """Accumulates checksums over events that are grouped by actor."""

    def __init__(self) -> None:
        self._events: list[tuple[str, int, bytes]] = []

    def add_event(self, event: JournalEvent) -> None:
        """Add an event to its actor's checksum."""
        self._events.append((event.persistence_id, event.number, hashlib.sha256(event.content.data).digest()))

    def get_checksums(self) -> list[EventChecksum]:
        """Return the accumulated checksums."""
        checksums = []
        for persistence_id, events in itertools.groupby(self._events, lambda event: event[0]):
            _ids, numbers, digests = zip(*events, strict=True)
            sha256 = hashlib.sha256(b"".join(digests)).hexdigest()
            checksums.append(EventChecksum(persistence_id, numbers[0], numbers[-1], len(numbers), sha256))
        return checksums


_ESCAPED = str.maketrans({"\\": "\\\\", "\t": "\\t", "\n": "\\n", "\r": "\\r"})


def encode_copy_row(values: Sequence[str | int | bytes | bool | None]) -> bytes:
    """Encode a row in COPY text format."""
    return ("\t".join(map(_encode_copy_value, values)) + "\n").encode()


def _encode_copy_value(value: str | int | bytes | bool | None) -> str:
    if isinstance(value, bytes):
        return "\\\\x" + value.hex()
    if isinstance(value, str):
        # Few strings need escaping, and checking is much faster than translating.
        return value.translate(_ESCAPED) if "\\" in value or not value.isprintable() else value
    if isinstance(value, bool):
        return "t" if value else "f"
    return "\\N" if value is None else str(value)


def decode_copy_rows(data: Iterable[bytes]) -> Iterator[list[str]]:
    """Decode rows written by encode_copy_row(). Bytes and nulls are not supported."""
    back = {"\\\\": "\\", "\\t": "\t", "\\n": "\n", "\\r": "\r"}
    for row in data:
        yield [re.sub(r"\\.", lambda found: back[found[0]], text) for text in row.decode().rstrip("\n").split("\t")]
