---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Import an Akka.NET journal archive
    description:
      - Imports an archive into tables created by the application. The actors must be stopped during the import.
      - Use --check for a dry run.
    options:
      akka_import_archive:
        description: Archive name or catalog label. If several archives have the same name, the latest is used.
        type: str
        required: true
      akka_import_database:
        description: Name of the journal database.
        type: str
        required: true
      akka_import_mapping:
        description: Table mapping used by the application.
        type: str
        choices: [default, postgresql]
        default: default
      akka_import_schema:
        description: Journal schema. The default depends on the table mapping.
        type: str
        default: ""
      akka_import_snapshot_schema:
        description: Schema that contains the snapshot table. The default depends on the table mapping.
        type: str
        default: ""
      akka_import_ordering:
        description: Whether to renumber events without gaps or keep the numbering from the archive.
        type: str
        choices: [dense, keep]
        default: dense
      akka_import_on_conflict:
        description: Whether to fail on conflicting persistence IDs or skip them.
        type: str
        choices: [refuse, skip]
        default: refuse
      akka_import_identity:
        description: Path on the controller to the age private key used to decrypt the archive.
        type: str
        default: ""
needs: [[backup], [postgresql]]
hosts: {uses: [first backup host, postgresql], requires: [first backup host]}
