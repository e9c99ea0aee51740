# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""A journal in PostgreSQL that follows one elsewhere, until the actors move: SQL that proves, deletes and keeps numbers. No I/O.

An archive of such a journal ends with what the source has of each actor. What the source deleted since an earlier archive is deleted
here, too. An actor that writes here already is left alone: only rows as old as the source's are touched.
"""

from __future__ import annotations

from ..postgresql.sql import identifier
from .akka import FRESH, STAGE, Journal

ACTORS, KEPT, PROOFS = "actors", "kept", "proofs"
# Columns with their types of the tables that only such an archive has.
TABLES = {
    ACTORS: {"persistence_id": "text", "first": "bigint", "last": "bigint", "events": "bigint", "highest": "bigint"},
    KEPT: {"persistence_id": "text", "number": "bigint", "ticks": "bigint"},
    PROOFS: {"persistence_id": "text", "first": "bigint", "last": "bigint", "events": "bigint", "sha256": "text"},
}


def known_query(journal: Journal) -> str:
    """Return the SQL for what a journal has, as JSON: the last number of each actor's events, and times of its snapshots by number."""
    names = journal.names
    events = (
        f"SELECT persistence_id AS id, max({names.number}) AS last FROM {journal.qualified(journal.journal.name)} "
        f"WHERE NOT {names.deleted} GROUP BY 1"
    )
    snapshots = (
        f"SELECT persistence_id AS id, json_object_agg({names.number}, {names.created}) AS taken "
        f"FROM {journal.qualified(journal.snapshots.name)} GROUP BY 1"
    )
    return (
        f"SELECT json_build_object('events', coalesce((SELECT json_object_agg(id, last) FROM ({events}) e), '{{}}'), "
        f"'snapshots', coalesce((SELECT json_object_agg(id, taken) FROM ({snapshots}) s), '{{}}'))"
    )


def stage_statement(table: str) -> str:
    """Return the SQL that makes the temporary table of one of TABLES."""
    columns = ", ".join(f"{identifier(name)} {kind}" for name, kind in TABLES[table].items())
    return f"CREATE TEMPORARY TABLE stage_{table} ({columns})"


def moved_query(journal: Journal) -> str:
    """Return the SQL for actors that have written here what the source does not have."""
    return (
        f"SELECT a.persistence_id FROM stage_{ACTORS} a WHERE EXISTS (SELECT 1 FROM {journal.qualified(journal.journal.name)} t "
        f"WHERE t.persistence_id = a.persistence_id AND t.{journal.names.number} > a.highest) ORDER BY 1"
    )


def once_statement(journal: Journal) -> str:
    """Return the SQL that leaves each staged event once: several runs may have filled the archive."""
    number = journal.names.number
    return (
        f"DELETE FROM {STAGE} e USING {STAGE} o "
        f"WHERE (e.persistence_id, e.{number}) = (o.persistence_id, o.{number}) AND e.ordering > o.ordering"
    )


def unproven_query(journal: Journal) -> str:
    """Return the SQL for actors whose staged events are not what was read: number and SHA-256."""
    names = journal.names
    digest = f"encode(sha256(string_agg(sha256(e.{names.payload}), ''::bytea ORDER BY e.{names.number})), 'hex')"
    return (
        f"SELECT DISTINCT p.persistence_id FROM stage_{PROOFS} p LEFT JOIN LATERAL (SELECT count(*) AS events, {digest} AS sha256 "
        f"FROM {STAGE} e WHERE e.persistence_id = p.persistence_id AND e.{names.number} BETWEEN p.first AND p.last) h ON true "
        "WHERE (h.events, h.sha256) IS DISTINCT FROM (p.events, p.sha256) ORDER BY 1"
    )


def trim_statement(journal: Journal) -> str:
    """Return the SQL that drops staged events which the source has deleted since they were read."""
    return (
        f"DELETE FROM {STAGE} e USING stage_{ACTORS} a "
        f"WHERE e.persistence_id = a.persistence_id AND (e.{journal.names.number} < a.first OR a.events = 0)"
    )


def place_query(journal: Journal) -> str:
    """Return the SQL of fresh rows with their places: by time, which never lets an actor's events change places."""
    names = journal.names
    reached = f"max({names.created}) OVER (PARTITION BY persistence_id ORDER BY {names.number}) AS reached"
    return (
        f"SELECT f.*, row_number() OVER (ORDER BY reached, persistence_id, {names.number}) AS place "
        f"FROM (SELECT f.*, {reached} FROM {FRESH} f) f"
    )


def unwritten_query(journal: Journal) -> str:
    """Return the SQL for actors whose staged events are not here as they were read."""
    names, table = journal.names, journal.qualified(journal.journal.name)
    return (
        f"SELECT DISTINCT a.persistence_id FROM stage_{ACTORS} a JOIN {STAGE} e USING (persistence_id) LEFT JOIN {table} t "
        f"ON (t.persistence_id, t.{names.number}) = (e.persistence_id, e.{names.number}) "
        f"WHERE t.{names.payload} IS DISTINCT FROM e.{names.payload} ORDER BY 1"
    )


def unequal_query(journal: Journal) -> str:
    """Return the SQL for actors that have another number of events, or another last one, than the source."""
    names = journal.names
    return (
        f"SELECT a.persistence_id FROM stage_{ACTORS} a CROSS JOIN LATERAL (SELECT count(*) AS events, "
        f"coalesce(max(t.{names.number}), 0) AS last FROM {journal.qualified(journal.journal.name)} t "
        f"WHERE t.persistence_id = a.persistence_id AND NOT t.{names.deleted}) h "
        "WHERE (h.events, h.last) IS DISTINCT FROM (a.events, a.last) ORDER BY 1"
    )


def _deleted(journal: Journal, newest: int) -> str:
    """Return the condition for a journal's row t of an actor a that the source has deleted. newest: ticks of the source."""
    names = journal.names
    # An emptied actor keeps its row that is flagged: it holds the number.
    return (
        f"t.persistence_id = a.persistence_id AND t.{names.created} <= {newest} "
        f"AND (t.{names.number} < a.first OR (a.events = 0 AND NOT t.{names.deleted}))"
    )


def delete_tags(journal: Journal, newest: int) -> str:
    """Return the SQL that deletes tags of events which the source has deleted."""
    if journal.tags is None:
        raise AssertionError("the journal has no table of tags")
    return (
        f"DELETE FROM {journal.qualified(journal.tags.name)} g USING {journal.qualified(journal.journal.name)} t, stage_{ACTORS} a "
        f"WHERE g.ordering_id = t.ordering AND {_deleted(journal, newest)}"
    )


def delete_events(journal: Journal, newest: int) -> str:
    """Return the SQL that deletes events which the source has deleted."""
    table = journal.qualified(journal.journal.name)
    return f"DELETE FROM {table} t USING stage_{ACTORS} a WHERE {_deleted(journal, newest)}"


def delete_snapshots(journal: Journal, newest: int) -> str:
    """Return the SQL that deletes snapshots which the source does not have, or has taken anew."""
    names = journal.names
    return (
        f"DELETE FROM {journal.qualified(journal.snapshots.name)} t USING stage_{ACTORS} a "
        f"WHERE t.persistence_id = a.persistence_id AND t.{names.created} <= {newest} AND NOT EXISTS (SELECT 1 FROM stage_{KEPT} k "
        f"WHERE (k.persistence_id, k.number, k.ticks) = (t.persistence_id, t.{names.number}, t.{names.created}))"
    )


def keep_numbers(journal: Journal, newest: int) -> list[str]:
    """Return the SQL that keeps the numbers of emptied actors, as the plugin does: by a flagged row, and by metadata where it is used."""
    names, table = journal.names, journal.qualified(journal.journal.name)
    emptied = f"SELECT a.persistence_id, a.highest FROM stage_{ACTORS} a WHERE a.events = 0 AND a.highest > 0"
    found = [
        f"INSERT INTO {table} (persistence_id, {names.number}, {names.created}, {names.deleted}, {names.payload}, manifest) "
        f"SELECT e.persistence_id, e.highest, {newest}, true, '', '' FROM ({emptied}) e WHERE NOT EXISTS "
        f"(SELECT 1 FROM {table} t WHERE t.persistence_id = e.persistence_id AND t.{names.number} >= e.highest)"
    ]
    if journal.metadata is not None:
        columns = f"persistence_id, {journal.metadata_number}"
        found.append(
            f"INSERT INTO {journal.qualified(journal.metadata.name)} ({columns}) {emptied} ON CONFLICT DO NOTHING"
        )
    return found
