---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Import an archive of a journal
    description:
      - Into tables that the application has made. Its actors are stopped meanwhile.
      - With --check it only says what it would do.
    options:
      akka_import_archive:
        description: Name of the archive, whose newest is taken, or a label of the catalogue.
        type: str
        default: ""
      akka_import_database:
        description: The database of the journal.
        type: str
        default: ""
      akka_import_mapping:
        description: The table mapping of the application.
        type: str
        choices: [default, postgresql]
        default: default
      akka_import_schema:
        description: The schema of the journal; the usual one of the mapping if not given.
        type: str
        default: ""
      akka_import_snapshot_schema:
        description: The schema of the snapshots; the usual one of the mapping if not given.
        type: str
        default: ""
      akka_import_ordering:
        description: Whether events are numbered without holes, or as in the archive.
        type: str
        choices: [dense, keep]
        default: dense
      akka_import_on_conflict:
        description: Whether persistence ids that can't be taken are refused, or left as they are.
        type: str
        choices: [refuse, skip]
        default: refuse
      akka_import_identity:
        description: File on the controller with the private key of age that opens an encrypted archive.
        type: str
        default: ""
# Groups without whose hosts it would do nothing: one of each list.
needs: [[backup], [postgresql]]
hosts: {uses: [first backup host, postgresql], requires: [first backup host]}
