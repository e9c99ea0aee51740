---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Export an Akka.NET journal
    description:
      - Exports the journal, tags, metadata and snapshots to an archive stored with the other backups.
      - An existing archive with the same name is left unchanged.
      - Use --check for a dry run.
    options:
      akka_export_database:
        description: Name of the journal database.
        type: str
        required: true
      akka_export_archive:
        description: Archive name. May contain lowercase letters, digits, hyphens and underscores.
        type: str
        required: true
      akka_export_mapping:
        description: Table mapping used by the application.
        type: str
        choices: [default, postgresql]
        default: default
      akka_export_schema:
        description: Journal schema. The default depends on the table mapping.
        type: str
        default: ""
      akka_export_snapshot_schema:
        description: Schema that contains the snapshot table. The default depends on the table mapping.
        type: str
        default: ""
      akka_export_recipients:
        description: List of age public keys to encrypt the archive with. If empty, the archive is not encrypted.
        type: list
        elements: str
        default: []
      akka_export_parallel:
        description: Number of parallel readers. If set to 0, one reader is used when exporting a busy database from the primary, and two otherwise.
        type: int
        default: 0
      akka_export_rate:
        description: Maximum write rate in bytes per second. Set to 0 for no limit.
        type: int
        default: 0
      akka_export_source:
        description: Preferred member to read from.
        type: str
        choices: [replica, primary]
        default: replica
needs: [[backup], [postgresql]]
hosts: {uses: [first backup host], requires: [first backup host]}
