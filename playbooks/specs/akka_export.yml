---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Export a journal of Akka.NET
    description:
      - Journal, tags, metadata and snapshots into an archive beside the other backups.
      - An archive of that name is left as it is. With --check it only says what it would do.
    options:
      akka_export_database:
        description: The database of the journal.
        type: str
        default: ""
      akka_export_archive:
        description: Name of the archive, lower case letters, digits, - and _.
        type: str
        default: ""
      akka_export_mapping:
        description: The table mapping of the application.
        type: str
        choices: [default, postgresql]
        default: default
      akka_export_schema:
        description: The schema of the journal; the usual one of the mapping if not given.
        type: str
        default: ""
      akka_export_snapshot_schema:
        description: The schema of the snapshots; the usual one of the mapping if not given.
        type: str
        default: ""
      akka_export_recipients:
        description: Public keys of age for which the archive is encrypted; not encrypted if not given.
        type: list
        elements: str
        default: []
      akka_export_parallel:
        description: Parts that are read at a time; 0 means two, and one on a primary whose database others use.
        type: int
        default: 0
      akka_export_rate:
        description: Bytes a second that are written at most; no limit where 0.
        type: int
        default: 0
      akka_export_source:
        description: Which member is read first.
        type: str
        choices: [replica, primary]
        default: replica
# Groups without whose hosts it would do nothing: one of each list.
needs: [[backup], [postgresql]]
hosts: {uses: [first backup host], requires: [first backup host]}
