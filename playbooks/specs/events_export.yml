---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Export an event store
    description:
      - A Marten event store, or the events of a range of time, into an archive beside the other backups.
      - An archive of that name is left as it is. With --check it only says what it would do.
    options:
      events_export_database:
        description: The database of the store.
        type: str
        default: ""
      events_export_schema:
        description: The schema that holds mt_events.
        type: str
        default: events
      events_export_archive:
        description: Name of the archive, lower case letters, digits, - and _.
        type: str
        default: ""
      events_export_since:
        description: The time from which on events are taken, with an offset from UTC; from the first if not given.
        type: str
        default: ""
      events_export_until:
        description: The time before which events are taken; to the last if not given.
        type: str
        default: ""
      events_export_tenants:
        description: Only these tenants; all if not given.
        type: list
        elements: str
        default: []
      events_export_types:
        description: Only these event types; all if not given.
        type: list
        elements: str
        default: []
      events_export_archived:
        description: Whether archived events are taken, too, or no others.
        type: str
        choices: [include, exclude, only]
        default: include
      events_export_format:
        description: An archive can be imported, JSON lines are for people and other tools.
        type: str
        choices: [archive, jsonl]
        default: archive
      events_export_documents:
        description: Whether projections' documents and the daemon's progress go with a whole store.
        type: bool
        default: true
      events_export_carry:
        description: Tables that this release does not know and that are carried as they are.
        type: list
        elements: str
        default: []
      events_export_recipients:
        description: Public keys of age for which the archive is encrypted; not encrypted if not given.
        type: list
        elements: str
        default: []
      events_export_parallel:
        description: Parts that are read at a time; 0 means two, and one on a primary whose database others use.
        type: int
        default: 0
      events_export_rate:
        description: Bytes a second that are written at most; no limit where 0.
        type: int
        default: 0
      events_export_source:
        description: Which member is read first.
        type: str
        choices: [replica, primary]
        default: replica
# Groups without whose hosts it would do nothing: one of each list.
needs: [[backup], [postgresql]]
hosts: {uses: [first backup host], requires: [first backup host]}
