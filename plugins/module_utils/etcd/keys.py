# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Access to etcd keys and leases under a prefix, for agents running alongside Patroni.

Protocol: https://etcd.io/docs/v3.5/dev-guide/api_reference_v3/ . Lease IDs are kept as strings, as returned by the gateway.
"""

from __future__ import annotations

import base64
import contextlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from .auth import build_prefix_permission, encode_base64
from .client import EtcdClient, EtcdError

NOT_FOUND = "requested lease not found"


@dataclass(frozen=True)
class KeyEntry:
    """A key's value and lease ID. lease is empty if no lease is attached. revision is that of the key's last change."""

    value: str
    lease: str = ""
    revision: int = field(default=0, compare=False)


def parse_key_entry(found: Mapping[str, Any]) -> tuple[str, KeyEntry]:
    """Parse a `kvs` item into a key and an entry."""
    key = base64.b64decode(found["key"]).decode()
    lease = str(found.get("lease", ""))
    value = base64.b64decode(found.get("value", "")).decode(errors="replace")
    return key, KeyEntry(value, "" if lease == "0" else lease, int(found.get("mod_revision", 0)))


def parse_watch_event(event: Mapping[str, Any]) -> KeyEntry | None:
    """Return the entry from a watch event, or None for a deletion. PUT is the default type, so the gateway omits it."""
    return None if event.get("type") == "DELETE" else parse_key_entry(event["kv"])[1]


class Keyspace:
    """Keys under a prefix such as /service/NAME/. All methods can raise EtcdError."""

    def __init__(self, client: EtcdClient, root: str) -> None:
        self._client, self._root = client, root

    def _build_key_request(self, name: str) -> dict[str, str]:
        return {"key": encode_base64((self._root + name).encode())}

    def _build_prefix_request(self, name: str) -> dict[str, str]:
        span = build_prefix_permission(self._root + name, "read")
        return {"key": span.key, "range_end": span.range_end}

    def _build_put_request(self, name: str, value: str, lease: str) -> dict[str, str]:
        body = {**self._build_key_request(name), "value": encode_base64(value.encode())}
        return {**body, "lease": lease} if lease else body

    def get(self, name: str) -> KeyEntry | None:
        """Return a key's entry, or None if the key does not exist."""
        answer = self._client.send_request("/v3/kv/range", self._build_key_request(name))
        return next((parse_key_entry(found)[1] for found in answer.get("kvs", [])), None)

    def get_by_prefix(self, name: str) -> dict[str, KeyEntry]:
        """Return the entries whose keys start with name, indexed by the rest of the key."""
        answer = self._client.send_request("/v3/kv/range", self._build_prefix_request(name))
        entries = (parse_key_entry(found) for found in answer.get("kvs", []))
        return {key.removeprefix(self._root + name): entry for key, entry in entries}

    @contextlib.contextmanager
    def watch(self, name: str, idle: float) -> Iterator[Iterator[KeyEntry | None]]:
        """Yield an iterator over future changes to a key. A deletion is reported as None.

        Iteration stops after `idle` seconds without a change. To resume, start a new watch and then read the key.
        """
        with self._watch_events(name, self._build_key_request(name), idle) as events:
            yield map(parse_watch_event, events)

    @contextlib.contextmanager
    def watch_names(self, idle: float) -> Iterator[Iterator[str]]:
        """Like watch(), but for all keys. The iterator returns the name of each key that changes."""
        with self._watch_events(self._root, self._build_prefix_request(""), idle) as events:
            yield (parse_key_entry(event["kv"])[0].removeprefix(self._root) for event in events)

    @contextlib.contextmanager
    def _watch_events(self, name: str, request: dict[str, str], idle: float) -> Iterator[Iterator[dict]]:
        with self._client.open_stream("/v3/watch", {"create_request": request}, idle) as results:
            # The first response confirms the watch. If the token is rejected, it says both `created` and `canceled`.
            first = next(results, {})
            if not first.get("created") or first.get("canceled"):
                raise EtcdError(name, "failed to create a watch on this key")
            yield (event for result in results for event in result.get("events", []))

    def put(self, name: str, value: str, lease: str = "") -> None:
        """Write a key."""
        self._client.send_request("/v3/kv/put", self._build_put_request(name, value, lease))

    def create(self, name: str, value: str, lease: str = "") -> bool:
        """Create a key unless it exists, and return whether it was created."""
        return bool(self.commit({name: 0}, {name: KeyEntry(value, lease)}))

    def commit(self, revisions: Mapping[str, int], changes: Mapping[str, KeyEntry | None]) -> int:
        """Apply the changes in one transaction if the keys have the given revisions, and return the new revision, or 0 if they do not.

        A missing key has revision 0. A change of None deletes the key.
        """
        compare = [
            {**self._build_key_request(name), "target": "MOD", "result": "EQUAL", "mod_revision": str(revision)}
            for name, revision in revisions.items()
        ]
        success = [
            {"request_put": self._build_put_request(name, entry.value, entry.lease)}
            if entry
            else {"request_delete_range": self._build_key_request(name)}
            for name, entry in changes.items()
        ]
        answer = self._client.send_request("/v3/kv/txn", {"compare": compare, "success": success})
        return int(answer["header"]["revision"]) if answer.get("succeeded") else 0

    def delete(self, name: str) -> None:
        """Delete a key if it exists."""
        self._client.send_request("/v3/kv/deleterange", self._build_key_request(name))

    def delete_all(self) -> None:
        """Delete all keys."""
        self._client.send_request("/v3/kv/deleterange", self._build_prefix_request(""))

    def grant_lease(self, seconds: int) -> str:
        """Grant a lease and return its ID."""
        return str(self._client.send_request("/v3/lease/grant", {"TTL": str(seconds)})["ID"])

    def renew_lease(self, lease: str) -> bool:
        """Renew a lease and return whether it still existed."""
        answer = self._client.send_request("/v3/lease/keepalive", {"ID": lease})
        return int(answer.get("result", {}).get("TTL", 0)) > 0

    def revoke_lease(self, lease: str) -> None:
        """Revoke a lease and delete its attached keys. An expired lease is ignored."""
        try:
            self._client.send_request("/v3/lease/revoke", {"ID": lease})
        except EtcdError as error:
            if NOT_FOUND not in error.message:
                raise
