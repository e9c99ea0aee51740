#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Export an Akka.NET journal and its snapshots to an archive."""

from __future__ import annotations

DOCUMENTATION = r"""
module: akka_export
short_description: Export an Akka.NET journal and its snapshots to an archive
version_added: 0.2.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Exports events, tags, metadata and actor snapshots from a single consistent database snapshot. The archive consists of zstd-compressed
    COPY text files and a manifest, which is written last.
  - Rows flagged as deleted are included, because they preserve an actor's sequence number.
  - Supports the V(default) and V(postgresql) table mappings of Akka.Persistence.Sql. For Akka.Persistence.PostgreSql, use the V(postgresql)
    mapping.
extends_documentation_fragment:
  - holdfast.persistence.events
  - holdfast.persistence.events_export
  - holdfast.persistence.events.akka
"""

EXAMPLES = r"""
- name: Export an application's journal
  holdfast.persistence.akka_export:
    login_db: orderdb
    mapping: postgresql
    archive: actors

- name: Inspect the journal without writing an archive
  holdfast.persistence.akka_export:
    login_db: orderdb
    mapping: postgresql
    archive: actors
  check_mode: true
"""

RETURN = r"""
label:
  description: Label of the archive in the backup catalog.
  type: str
  returned: when not in check mode
  sample: 20261130T021500Z-actors
path:
  description: Path to the archive directory.
  type: str
  returned: when not in check mode
  sample: /var/lib/holdfast/backup/events/20261130T021500Z-actors
totals:
  description: Number of exported rows by category.
  type: dict
  returned: when not in check mode
  sample: {journal: 249, snapshots: 12, tags: 249}
resumed_parts:
  description: Number of archive files reused from an interrupted export.
  type: int
  returned: when not in check mode
  sample: 0
layout:
  description:
    - Details of the journal. C(lost) lists the persistence IDs whose latest snapshot is ahead of the journal. The affected actors can still
      recover, but will reuse sequence numbers for new events.
  type: dict
  returned: success
  sample: {mapping: postgresql, schema: akka_journal, snapshot_schema: akka_snapshots, lost: []}
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.events import akka, akka_export, arguments
from ..module_utils.events.archive import AKKA
from ..module_utils.events.export_module import EXPORT_ARGUMENTS, run_export
from ..module_utils.module_runner import run_module


def run(module: AnsibleModule) -> dict[str, object]:
    """Run the export, or preview it in check mode. Raises OperationError."""
    return run_export(akka_export.export_journal, {**module.params, "kind": AKKA}, check=module.check_mode)


def main() -> None:
    """Run the module."""
    argument_spec = {
        **arguments.COMMON_ARGUMENTS,
        **EXPORT_ARGUMENTS,
        "mapping": {"type": "str", "choices": list(akka.MAPPINGS), "default": "default"},
        "schema": {"type": "str", "default": ""},
        "snapshot_schema": {"type": "str", "default": ""},
    }
    run_module(run, argument_spec, {OperationError: "Cannot export the journal from {params[login_db]}: {error}"})


if __name__ == "__main__":
    main()
