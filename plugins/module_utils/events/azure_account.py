# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Read table rows and blobs from an Azure storage account with the Azure SDK."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any, NamedTuple

from ..errors import OperationError

MISSING_MODULE = ""
try:
    from azure.core import exceptions
    from azure.data.tables import TableClient
    from azure.storage.blob import ContainerClient
except ImportError as error:
    MISSING_MODULE = str(error.name)
try:
    from azure.identity import DefaultAzureCredential
except ImportError:
    DefaultAzureCredential = None

KEYS = ("PartitionKey", "RowKey", "highestSequenceNr", "utcTicks", "tags")
# Request only these, because the SDK is slow to deserialize each property.
PROPERTIES = (*KEYS, "payload", "manifest")
# Maximum number of rows that Azure returns per request.
PAGE_SIZE = 1000


class JournalRow(NamedTuple):
    """A journal table row. `payload` is empty in key-only queries."""

    partition: str
    key: str
    payload: bytes = b""
    tags: str = ""
    adapter: str = ""
    ticks: int = 0
    highest: int = 0


@dataclass(frozen=True)
class AccountSettings:
    """Storage account settings: a connection string, or an account name for use with azure-identity (managed identity or az login).

    `table` stores the journal and `container` the snapshots.
    """

    table: str
    container: str
    connection_string: str = ""
    account: str = ""


class StorageAccount:
    """A context manager for a storage account. Raises OperationError on entry if the table or container is not readable."""

    def __init__(self, settings: AccountSettings) -> None:
        self._settings = settings

    def __enter__(self) -> StorageAccount:
        settings = self._settings
        if bool(settings.connection_string) == bool(settings.account):
            raise OperationError("Specify either a connection string or an account name, not both.")
        if MISSING_MODULE:
            raise OperationError(
                f"The Python module {MISSING_MODULE} is not installed for {sys.executable}",
                "Install azure-data-tables and azure-storage-blob for that interpreter.",
            )
        try:
            if settings.connection_string:
                self._table = TableClient.from_connection_string(settings.connection_string, settings.table)
                self._blobs = ContainerClient.from_connection_string(settings.connection_string, settings.container)
            else:
                credential = _create_credential()
                hosts = [f"https://{settings.account}.{service}.core.windows.net" for service in ("table", "blob")]
                self._table = TableClient(hosts[0], settings.table, credential=credential)
                self._blobs = ContainerClient(hosts[1], settings.container, credential=credential)
        except ValueError as error:
            # The SDK's error message may contain the connection string.
            raise OperationError(
                "The storage account connection string is malformed, or an account, table or container name is invalid."
            ) from error
        try:
            # Check access first: an archive started with a mistyped name would block the corrected run.
            next(self.read_row_keys(["PartitionKey eq ''"]), None)
            next(self.list_blobs(""), None)
        except OperationError:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_error: object) -> None:
        self._table.close()
        self._blobs.close()

    def read_row_keys(self, filters: Iterable[str]) -> Iterator[JournalRow]:
        """Return rows without their payloads. Raises OperationError."""
        return self._query_rows(filters, list(KEYS))

    def read_rows(self, filters: Iterable[str]) -> Iterator[JournalRow]:
        """Return complete rows, ordered by partition key and row key. Raises OperationError."""
        return self._query_rows(filters, list(PROPERTIES))

    def _query_rows(self, filters: Iterable[str], select: list[str]) -> Iterator[JournalRow]:
        pages = (
            [_parse_row(entity) for entity in page]
            for text in filters
            for page in self._table.query_entities(text, select=select, results_per_page=PAGE_SIZE).by_page()
        )
        # Prefetch the next page while the caller processes this one.
        with _translate_azure_errors(f"table {self._settings.table}"), ThreadPoolExecutor(1) as reader:
            next_page = reader.submit(next, pages, None)
            while (rows := next_page.result()) is not None:
                next_page = reader.submit(next, pages, None)
                yield from rows

    def list_blobs(self, prefix: str) -> Iterator[tuple[str, Mapping[str, str]]]:
        """Yield the name and metadata of each blob. Raises OperationError."""
        with _translate_azure_errors(f"container {self._settings.container}"):
            for item in self._blobs.list_blobs(name_starts_with=prefix, include=["metadata"]):
                yield item.name, item.metadata or {}

    def download_blob(self, name: str) -> bytes | None:
        """Download a blob, or return None if it has been deleted. Raises OperationError."""
        with _translate_azure_errors(f"blob {name}"):
            try:
                return self._blobs.download_blob(name).readall()
            except exceptions.ResourceNotFoundError:
                return None


def _create_credential() -> Any:
    if DefaultAzureCredential is None:
        raise OperationError(
            f"Authenticating without a connection string requires azure-identity, which is not installed for {sys.executable}",
            "Install it, or provide a connection string.",
        )
    return DefaultAzureCredential()


def _parse_row(entity: Mapping[str, Any]) -> JournalRow:
    return JournalRow(
        entity["PartitionKey"],
        entity["RowKey"],
        entity.get("payload") or b"",
        entity.get("tags") or "",
        entity.get("manifest") or "",
        _parse_int_property(entity.get("utcTicks")),
        _parse_int_property(entity.get("highestSequenceNr")),
    )


def _parse_int_property(value: Any) -> int:
    """Unwrap an integer. The SDK wraps 64-bit values in a typed property."""
    return int(getattr(value, "value", value) or 0)


@contextlib.contextmanager
def _translate_azure_errors(resource: str) -> Iterator[None]:
    """Convert Azure service and network errors to OperationError. `resource` names the resource being read."""
    try:
        yield
    except exceptions.ResourceNotFoundError as error:
        raise OperationError(
            f"The storage account has no {resource}", "Check that the name matches the application's configuration."
        ) from error
    except exceptions.HttpResponseError as error:
        if error.status_code in (401, 403):
            raise OperationError(
                f"Access to {resource} was denied ({error.status_code} {getattr(error, 'error_code', '') or error.reason})",
                "Check that the key or SAS token belongs to this account, has not expired, and grants read and list permissions.",
            ) from error
        raise OperationError(
            f"Azure returned {error.status_code} {error.reason} for {resource}", "Rerun the migration."
        ) from error
    except exceptions.AzureError as error:
        raise OperationError(
            f"Cannot reach {resource}: {str(error)[:300]}", "Rerun the migration to resume where it left off."
        ) from error
