# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Set up and remove an import's replication back to its source. Functions raise OperationError and PatroniError."""

from __future__ import annotations

from ..errors import OperationError
from ..postgresql.client import SqlError
from ..postgresql_upgrade.logical import queries as shared_queries
from ..postgresql_upgrade.logical.reverse import ReverseReplication
from . import queries
from .database_copy import DatabaseCopy, has_database

REMEDY = "To return to the source anyway and lose what it lacks, add writes to import_accept"


def build_replication(copy: DatabaseCopy) -> ReverseReplication:
    """Return the replication from the copy, under the name that the copy has now."""
    database = copy.name if has_database(copy.target, copy.name) else copy.record.database
    return ReverseReplication(
        copy.record.reverse_name, copy.target, database, copy.source, copy.source.database, REMEDY
    )


def prepare(copy: DatabaseCopy) -> str:
    """Create everything while the source is in use, and verify that it can connect. Return the statement that starts publishing."""
    replication, address = build_replication(copy), copy.options.reverse_address
    copy.save(reverse_tables=copy.target.query(shared_queries.COLUMNS_HASH, copy.name))
    _update_patroni(copy, replication.slot, is_wanted=True)
    replication.publish(omitted=copy.source.query(queries.SOURCE)["extension_tables"])
    copy.target.query(f"{queries.CREATE_REVERSE_GROUP}; GRANT {queries.REVERSE_GROUP} TO {copy.record.reverse_name}")
    try:
        replication.subscribe(address)
    except SqlError as error:
        raise OperationError(
            f"The source cannot subscribe to this cluster at {address['host']}, port {address['port']}: {error.reason}",
            "Check that the cluster accepts it as a client without a certificate, or set import_reverse_host and import_reverse_port",
        ) from error
    return replication.activation_sql


def start(copy: DatabaseCopy) -> None:
    """Start replicating, once the copy has its final name."""
    replication = build_replication(copy)
    replication.subscribe(copy.options.reverse_address)
    replication.start()


def stop(copy: DatabaseCopy, *, is_source_blocked: bool = False) -> None:
    """Remove the subscription, the publication, the slot on this server and the role, if the import has them."""
    if not copy.record.reverse_tables:
        return
    replication = build_replication(copy)
    if not copy.is_source_lost:
        if is_source_blocked:
            copy.source.connect_despite_block()
        replication.unsubscribe()
        if copy.record.kept and has_database(copy.target, copy.record.kept):
            replication.copy_sequences()
    _update_patroni(copy, replication.slot, is_wanted=False)
    replication.unpublish()
    copy.target.query(queries.DROP_UNUSED_REVERSE_GROUP)
    copy.save(reverse_tables="")


def _update_patroni(copy: DatabaseCopy, slot: str, *, is_wanted: bool) -> None:
    """Patroni drops a slot that it does not know, and creates one that it manages. The playbook has it manage this one later."""
    if patroni := copy.options.patroni:
        others = [entry for entry in patroni.get("/config").get("ignore_slots") or () if entry != {"name": slot}]
        changes = (
            {"ignore_slots": [*others, {"name": slot}]}
            if is_wanted
            else {"ignore_slots": others or None, "slots": {slot: None}}
        )
        patroni.patch("/config", changes)
