# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The configuration of an actor system of Akka.NET in HOCON: journal, snapshots, and how its nodes find each other. No I/O.

Names of settings: reference configurations of Akka.Persistence.Sql 1.5, Akka.Discovery 1.5 and Akka.Management 1.5.
"""

from __future__ import annotations

import json

from .access import Actors
from .stores import journal_schema, snapshot_schema

# The newest dialect that LinqToDB knows by name; it is right for later releases as well.
PROVIDER = "PostgreSQL.15"


def hocon(actors: Actors, connection: str) -> str:
    """Return the configuration. connection: a connection string of Npgsql."""
    return "\n".join(
        [_persistence(actors, connection), *([_cluster(actors)] if actors.nodes or actors.journal.get("dns") else [])]
    )


def _persistence(actors: Actors, connection: str) -> str:
    journal = actors.journal
    mapping = str(journal.get("mapping") or "default")
    create = "on" if journal.get("auto_create", True) else "off"
    # The older plugin had no table of tags, and knew by a table of its own up to where messages were deleted.
    older = mapping == "postgresql"
    tags = "Csv" if older else "TagTable"
    return f"""# Written by endpoints.yml, which replaces it.
akka.persistence {{
  journal {{
    plugin = "akka.persistence.journal.sql"
    sql {{
      class = "Akka.Persistence.Sql.Journal.SqlWriteJournal, Akka.Persistence.Sql"
      connection-string = {json.dumps(connection)}
      provider-name = "{PROVIDER}"
      auto-initialize = {create}
      table-mapping = {mapping}
      tag-write-mode = {tags}
      delete-compatibility-mode = {str(older).lower()}
      {mapping} {{
        schema-name = {json.dumps(journal_schema(journal))}{_older_metadata(older)}
      }}
      # After ten failures in a row every actor fails until reset-timeout is over, though the database may be back long since.
      circuit-breaker {{ max-failures = 10, call-timeout = 30s, reset-timeout = 5s }}
    }}
  }}
  snapshot-store {{
    plugin = "akka.persistence.snapshot-store.sql"
    sql {{
      class = "Akka.Persistence.Sql.Snapshot.SqlSnapshotStore, Akka.Persistence.Sql"
      connection-string = {json.dumps(connection)}
      provider-name = "{PROVIDER}"
      auto-initialize = {create}
      table-mapping = {mapping}
      {mapping} {{ schema-name = {json.dumps(snapshot_schema(journal))} }}
      circuit-breaker {{ max-failures = 10, call-timeout = 30s, reset-timeout = 5s }}
    }}
  }}
  query.journal.sql {{
    class = "Akka.Persistence.Sql.Query.SqlReadJournalProvider, Akka.Persistence.Sql"
    write-plugin = "akka.persistence.journal.sql"
    connection-string = {json.dumps(connection)}
    provider-name = "{PROVIDER}"
    table-mapping = {mapping}
    tag-read-mode = {tags}
  }}
}}"""


def _older_metadata(older: bool) -> str:
    return '\n        metadata.table-name = "journal_metadata"' if older else ""


def _cluster(actors: Actors) -> str:
    dns = actors.journal.get("dns")
    name, method = (dns, "akka-dns") if dns else (actors.journal["name"], "config")
    endpoints = ",\n      ".join(json.dumps(node) for node in actors.nodes)
    majority = len(actors.nodes) // 2 + 1
    return f"""
akka {{
  actor.provider = cluster
  # Each node says by which address the others reach it: remote.dot-netty.tcp.public-hostname.
  remote.dot-netty.tcp.port = {actors.journal.get("port") or 4053}
  cluster {{
    # A side that has not the majority of nodes stops itself: two sides would write the same actors' events.
    downing-provider-class = "Akka.Cluster.SBR.SplitBrainResolverProvider, Akka.Cluster"
    split-brain-resolver {{ active-strategy = keep-majority, stable-after = 20s, down-all-when-unstable = on }}
  }}
  discovery {{
    method = {method}
    config.services.{json.dumps(name)}.endpoints = [
      {endpoints}
    ]
  }}
  # For Akka.Management's bootstrap, which was not tried with this.
  management.cluster.bootstrap.contact-point-discovery {{
    service-name = {json.dumps(name)}
    discovery-method = {method}
    required-contact-point-nr = {majority}
  }}
}}
"""
