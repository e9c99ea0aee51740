---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Export an event store
    description:
      - Exports a Marten event store, or a time range of its events, to an archive stored with the other backups.
      - An existing archive with the same name is left unchanged.
      - Use --check for a dry run.
    options:
      events_export_database:
        description: Name of the event store database.
        type: str
        required: true
      events_export_schema:
        description: Schema containing the mt_events table.
        type: str
        default: events
      events_export_archive:
        description: Archive name. May contain lowercase letters, digits, hyphens and underscores.
        type: str
        required: true
      events_export_since:
        description: Start of the time range to export (inclusive), as a timestamp with a UTC offset. By default, there is no lower bound.
        type: str
        default: ""
      events_export_until:
        description: End of the time range to export (exclusive). By default, there is no upper bound.
        type: str
        default: ""
      events_export_tenants:
        description: Tenants to export. Defaults to all tenants.
        type: list
        elements: str
        default: []
      events_export_types:
        description: Event types to export. Defaults to all types.
        type: list
        elements: str
        default: []
      events_export_archived:
        description: Whether to include archived events, exclude them, or export only archived events.
        type: str
        choices: [include, exclude, only]
        default: include
      events_export_format:
        description: Output format. Both can be imported. An archive is faster, and JSON Lines can be processed with other tools.
        type: str
        choices: [archive, jsonl]
        default: archive
      events_export_documents:
        description: Whether to include projection documents and daemon progress when exporting an entire store.
        type: bool
        default: true
      events_export_extra_tables:
        description: Unrecognized tables to include in the export without modification.
        type: list
        elements: str
        default: []
      events_export_recipients:
        description: List of age public keys to encrypt the archive with. An empty list disables encryption.
        type: list
        elements: str
        default: []
      events_export_parallel:
        description: Number of parallel readers. If set to 0, one reader is used when exporting a busy database from the primary, and two otherwise.
        type: int
        default: 0
      events_export_rate:
        description: Maximum write rate in bytes per second. Set to 0 for no limit.
        type: int
        default: 0
      events_export_source:
        description: Preferred member to read from.
        type: str
        choices: [replica, primary]
        default: replica
needs: [[backup], [postgresql]]
hosts: {uses: [first backup host], requires: [first backup host]}
