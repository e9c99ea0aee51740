# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""A storage account of Azure, read through Microsoft's libraries: rows of a table, blobs of a container."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any, NamedTuple

from ..refusal import Refusal

LACKING = ""
try:
    from azure.core import exceptions
    from azure.data.tables import TableClient
    from azure.storage.blob import ContainerClient
except ImportError as error:
    LACKING = str(error.name)
try:
    from azure.identity import DefaultAzureCredential
except ImportError:
    DefaultAzureCredential = None

KEYS = ("PartitionKey", "RowKey", "highestSequenceNr", "utcTicks", "tags")
# The library spends time on each property that it is sent.
PROPERTIES = (*KEYS, "payload", "manifest")
# Rows that the service gives for one request at most.
PAGE = 1000


class Row(NamedTuple):
    """A row of the journal's table. payload is empty where only keys were asked for."""

    partition: str
    key: str
    payload: bytes = b""
    tags: str = ""
    adapter: str = ""
    ticks: int = 0
    highest: int = 0


@dataclass(frozen=True)
class Way:
    """How an account is reached: by a connection string, or by its name and what azure-identity finds (a managed identity, az login).

    table and container: of the journal and the snapshots. suffix: of the account's addresses.
    """

    table: str
    container: str
    connection_string: str = ""
    account: str = ""
    suffix: str = "core.windows.net"


class Account:
    """An open account. A context manager, which raises Refusal unless the table and the container can be read."""

    def __init__(self, way: Way) -> None:
        self._way = way

    def __enter__(self) -> Account:
        way = self._way
        if bool(way.connection_string) == bool(way.account):
            raise Refusal("either a connection string or the name of an account is needed, and not both")
        if LACKING:
            raise Refusal(
                f"the Python {sys.executable} lacks {LACKING}",
                "Install azure-data-tables and azure-storage-blob for it",
            )
        try:
            if way.connection_string:
                self._table = TableClient.from_connection_string(way.connection_string, way.table)
                self._blobs = ContainerClient.from_connection_string(way.connection_string, way.container)
            else:
                credential = _identity()
                hosts = [f"https://{way.account}.{service}.{way.suffix}" for service in ("table", "blob")]
                self._table = TableClient(hosts[0], way.table, credential=credential)
                self._blobs = ContainerClient(hosts[1], way.container, credential=credential)
        except ValueError as error:
            # The library's message may repeat what it was given.
            raise Refusal("the connection string is not one of a storage account, or a name in it is wrong") from error
        try:
            # Before an archive is begun: one under a mistyped name would stand in the way of the corrected run.
            next(self.keys(["PartitionKey eq ''"]), None)
            next(self.blobs(""), None)
        except Refusal:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_error: object) -> None:
        self._table.close()
        self._blobs.close()

    def keys(self, filters: Iterable[str]) -> Iterator[Row]:
        """Return rows without their payloads. Raises Refusal."""
        return self._rows(filters, list(KEYS))

    def rows(self, filters: Iterable[str]) -> Iterator[Row]:
        """Return whole rows, by partition and key. Raises Refusal."""
        return self._rows(filters, list(PROPERTIES))

    def _rows(self, filters: Iterable[str], select: list[str]) -> Iterator[Row]:
        pages = (
            [_row(entity) for entity in page]
            for text in filters
            for page in self._table.query_entities(text, select=select, results_per_page=PAGE).by_page()
        )
        # The service makes the next page while the caller works on this one.
        with _in_words(f"table {self._way.table}"), ThreadPoolExecutor(1) as reader:
            coming = reader.submit(next, pages, None)
            while (rows := coming.result()) is not None:
                coming = reader.submit(next, pages, None)
                yield from rows

    def blobs(self, prefix: str) -> Iterator[tuple[str, Mapping[str, str]]]:
        """Return names and metadata of blobs. Raises Refusal."""
        with _in_words(f"container {self._way.container}"):
            for item in self._blobs.list_blobs(name_starts_with=prefix, include=["metadata"]):
                yield item.name, item.metadata or {}

    def download(self, name: str) -> bytes | None:
        """Return the content of a blob, None where it was deleted. Raises Refusal."""
        with _in_words(f"blob {name}"):
            try:
                return self._blobs.download_blob(name).readall()
            except exceptions.ResourceNotFoundError:
                return None


def _identity() -> Any:
    if DefaultAzureCredential is None:
        raise Refusal(
            f"an account without a connection string needs azure-identity, which the Python {sys.executable} lacks",
            "Install it, or give a connection string",
        )
    return DefaultAzureCredential()


def _row(entity: Mapping[str, Any]) -> Row:
    return Row(
        entity["PartitionKey"],
        entity["RowKey"],
        entity.get("payload") or b"",
        entity.get("tags") or "",
        entity.get("manifest") or "",
        _number(entity.get("utcTicks")),
        _number(entity.get("highestSequenceNr")),
    )


def _number(value: Any) -> int:
    """Return a number: the library gives those of 64 bits with their type."""
    return int(getattr(value, "value", value) or 0)


@contextlib.contextmanager
def _in_words(what: str) -> Iterator[None]:
    """Turn what the service and the way to it say into a refusal. what: is read."""
    try:
        yield
    except exceptions.ResourceNotFoundError as error:
        raise Refusal(f"the account has no {what}", "Name it as the application's settings do") from error
    except exceptions.HttpResponseError as error:
        if error.status_code in (401, 403):
            raise Refusal(
                f"the account refuses to show its {what} ({error.status_code} {getattr(error, 'error_code', '') or error.reason})",
                "Check that the key or signature is the account's, has not expired, and allows reading and listing",
            ) from error
        raise Refusal(f"{what}: the service answered {error.status_code} {error.reason}", "Run it again") from error
    except exceptions.AzureError as error:
        raise Refusal(f"{what} can't be reached: {str(error)[:300]}", "Run it again: what was read is kept") from error
