---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Import an event archive
    description:
      - Imports an archive into an event store whose tables were created by the application.
      - Use --check for a dry run.
    options:
      events_import_archive:
        description: Archive name or catalog label. If several archives have the same name, the latest is used.
        type: str
        required: true
      events_import_database:
        description: Name of the event store database.
        type: str
        required: true
      events_import_schema:
        description: Schema containing the mt_events table.
        type: str
        default: events
      events_import_mode:
        description: Whether to preserve the original sequence numbers or assign new ones.
        type: str
        choices: [preserve, append]
        default: preserve
      events_import_on_conflict:
        description: Whether to fail on conflicting streams or skip them.
        type: str
        choices: [refuse, skip]
        default: refuse
      events_import_rebuild_keys:
        description: Whether to drop and rebuild key constraints to speed up an import into an empty store.
        type: bool
        default: false
      events_import_documents:
        description: Whether to import projection documents if the target store has none.
        type: bool
        default: true
      events_import_accept_locks:
        description: Advisory lock keys to ignore when checking for a running projection daemon.
        type: list
        elements: str
        default: []
      events_import_identity:
        description: Path on the controller to the age private key used to decrypt the archive.
        type: str
        default: ""
needs: [[backup], [postgresql]]
hosts: {uses: [first backup host, postgresql], requires: [first backup host]}
