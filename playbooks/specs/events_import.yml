---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Import an archive of events
    description:
      - Into a store whose tables the application has made.
      - With --check it only says what it would do.
    options:
      events_import_archive:
        description: Name of the archive, whose newest is taken, or a label of the catalogue.
        type: str
        default: ""
      events_import_database:
        description: The database of the store.
        type: str
        default: ""
      events_import_schema:
        description: The schema that holds mt_events.
        type: str
        default: events
      events_import_mode:
        description: Whether sequence numbers are kept, or new ones drawn.
        type: str
        choices: [preserve, append]
        default: preserve
      events_import_on_conflict:
        description: Whether streams that can't be taken are refused, or left as they are.
        type: str
        choices: [refuse, skip]
        default: refuse
      events_import_rebuild_keys:
        description: Whether keys of an empty store are dropped and built again.
        type: bool
        default: false
      events_import_documents:
        description: Whether projections' documents come along where the store has none.
        type: bool
        default: true
      events_import_accept_locks:
        description: Keys of advisory locks that are no daemon's.
        type: list
        elements: str
        default: []
      events_import_identity:
        description: File on the controller with the private key of age that opens an encrypted archive.
        type: str
        default: ""
# Groups without whose hosts it would do nothing: one of each list.
needs: [[backup], [postgresql]]
hosts: {uses: [first backup host, postgresql], requires: [first backup host]}
