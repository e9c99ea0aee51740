#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Export all or part of a Marten event store to an archive."""

from __future__ import annotations

DOCUMENTATION = r"""
module: event_store_export
short_description: Export all or part of a Marten event store to an archive
version_added: 0.2.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Exports streams, events and tags in parallel from a single database snapshot. The archive consists of zstd-compressed COPY text files
    and a manifest, which is written last. Archived and compacted streams, tenants, binary events and metadata are included.
  - Rerunning an interrupted export reuses the archive files whose source rows have not changed. A completed archive with the same name is
    never overwritten.
extends_documentation_fragment:
  - holdfast.persistence.events
  - holdfast.persistence.events_export
options:
  schema:
    description: Schema that contains C(mt_events).
    type: str
    default: events
  since:
    description: Export only events with a timestamp at or after this time. The value must include a UTC offset. By default, there is no
      limit.
    type: str
    default: ''
  until:
    description: Export only events with a timestamp before this time. By default, there is no limit.
    type: str
    default: ''
  tenants:
    description: Tenants to export. Defaults to all tenants.
    type: list
    elements: str
    default: []
  types:
    description: Event types to export, such as V(order_placed). Defaults to all types.
    type: list
    elements: str
    default: []
  archived:
    description: How to handle archived events. With V(only), all other events are excluded.
    type: str
    choices: [include, exclude, only]
    default: include
  format:
    description: Output format. V(archive) is faster to import. V(jsonl) writes JSON Lines, which other tools can also read.
    type: str
    choices: [archive, jsonl]
    default: archive
  documents:
    description:
      - Whether a full export includes the projection tables (C(mt_doc_*)) and the projection daemon's progress. Enable this to preserve the
        documents of archived streams, which a projection rebuild does not recreate.
    type: bool
    default: true
  extra_tables:
    description: Unrecognized C(mt_*) tables to export in full. The export fails if it finds an unrecognized table that is not listed here.
    type: list
    elements: str
    default: []
"""

EXAMPLES = r"""
- name: Export January's events
  holdfast.persistence.event_store_export:
    login_db: orderdb
    archive: orders-january
    since: '2026-01-01T00:00:00Z'
    until: '2026-02-01T00:00:00Z'

- name: Inspect the store without writing an archive
  holdfast.persistence.event_store_export:
    login_db: orderdb
    archive: orders
  check_mode: true
"""

RETURN = r"""
label:
  description: Label of the archive in the backup catalog.
  type: str
  returned: when not in check mode
  sample: 20261130T021500Z-orders-january
path:
  description: Path to the archive directory.
  type: str
  returned: when not in check mode
  sample: /var/lib/holdfast/backup/events/20261130T021500Z-orders-january
totals:
  description: Number of exported rows by category.
  type: dict
  returned: when not in check mode
  sample: {events: 86, streams: 21, side: 40}
partial_streams:
  description: >-
    Number of streams that start before the exported range. They can be imported only into a store that already contains their earlier
    events.
  type: int
  returned: when not in check mode
  sample: 0
resumed_parts:
  description: Number of archive files reused from an interrupted export.
  type: int
  returned: when not in check mode
  sample: 0
layout:
  description: Layout of the store, as detected from the PostgreSQL catalog.
  type: dict
  returned: success
  sample: {schema: events, identity: guid, tenancy: single, partitions: none, tenants: []}
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.events import arguments, ranges
from ..module_utils.events.export import export_store
from ..module_utils.events.export_module import EXPORT_ARGUMENTS, run_export
from ..module_utils.module_runner import run_module


def run(module: AnsibleModule) -> dict[str, object]:
    """Run the export, or preview it in check mode. Raises OperationError."""
    return run_export(export_store, {**module.params, "carry": module.params["extra_tables"]}, check=module.check_mode)


def main() -> None:
    """Run the module."""
    argument_spec = {
        **arguments.COMMON_ARGUMENTS,
        **EXPORT_ARGUMENTS,
        "schema": {"type": "str", "default": "events"},
        "since": {"type": "str", "default": ""},
        "until": {"type": "str", "default": ""},
        "tenants": {"type": "list", "elements": "str", "default": []},
        "types": {"type": "list", "elements": "str", "default": []},
        "archived": {"type": "str", "choices": list(ranges.ARCHIVED), "default": "include"},
        "format": {"type": "str", "choices": ["archive", "jsonl"], "default": "archive"},
        "documents": {"type": "bool", "default": True},
        "extra_tables": {"type": "list", "elements": "str", "default": []},
    }
    run_module(run, argument_spec, {OperationError: "Cannot export events from {params[login_db]}: {error}"})


if __name__ == "__main__":
    main()
