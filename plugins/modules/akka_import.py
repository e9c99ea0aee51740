#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Import an Akka.NET journal and its snapshots from an archive."""

from __future__ import annotations

DOCUMENTATION = r"""
module: akka_import
short_description: Import an Akka.NET journal and its snapshots from an archive
version_added: 0.2.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Imports events, tags, metadata and snapshots into tables created by the application. Persistence IDs and sequence numbers are
    preserved. Rows flagged as deleted are also imported, so that actors with no remaining events do not reuse sequence numbers.
  - By default, the C(ordering) column is renumbered consecutively, because gaps delay the first events-by-tag query by about ten seconds.
  - Existing rows are left unchanged, so the import is idempotent and can be rerun after an interruption.
  - Stop the affected actors before importing.
extends_documentation_fragment:
  - holdfast.persistence.events
  - holdfast.persistence.events.akka
options:
  ordering:
    description:
      - V(dense) renumbers events in archive order without gaps. This can invalidate stored reader offsets.
      - V(keep) preserves the C(ordering) values from the archive, including gaps, so stored offsets remain valid.
    type: str
    choices: [dense, keep]
    default: dense
  on_conflict:
    description: Whether to fail on conflicting persistence IDs (V(refuse)) or to leave them unchanged and report them (V(skip)).
    type: str
    choices: [refuse, skip]
    default: refuse
  identity:
    description: Contents of the C(age-keygen) identity file used to decrypt the archive. Requires C(age) on the host.
    type: str
    default: ''
  batch:
    description: Number of events per transaction. Other writers are blocked during each transaction.
    type: int
    default: 10000
  offsets:
    description:
      - Azure tag query offsets (in ticks) to convert to C(ordering) values, keyed by reader name. The results are returned in RV(offsets).
    type: dict
    default: {}
"""

EXAMPLES = r"""
- name: Import a journal into another database
  holdfast.persistence.akka_import:
    login_db: orderdb_copy
    mapping: postgresql
    archive: actors

- name: Skip actors that have conflicting events in the target database
  holdfast.persistence.akka_import:
    login_db: orderdb_copy
    mapping: postgresql
    archive: actors
    on_conflict: skip
"""

RETURN = r"""
inserted:
  description: Number of events inserted.
  type: int
  returned: success
  sample: 249
present:
  description: Number of events already in the journal.
  type: int
  returned: success
  sample: 0
snapshots:
  description: Number of snapshots inserted.
  type: int
  returned: success
  sample: 12
metadata:
  description: Number of metadata rows inserted.
  type: int
  returned: success
  sample: 0
conflicts:
  description: Skipped persistence IDs, each with a reason.
  type: list
  elements: str
  returned: success
  sample: []
moved:
  description: Whether the C(ordering) values were renumbered. Renumbering invalidates stored tag query offsets.
  type: bool
  returned: success
  sample: false
holes:
  description: Number of values missing from the C(ordering) sequence. Such gaps delay the first events-by-tag query by about ten seconds.
  type: int
  returned: success
  sample: 0
deleted:
  description: Number of events and snapshots removed because they were deleted from the Azure source.
  type: int
  returned: success
  sample: 0
ahead:
  description: Persistence IDs that were skipped because the PostgreSQL journal is already ahead of the Azure source.
  type: list
  elements: str
  returned: success
  sample: []
offsets:
  description: The C(ordering) value after which each reader in O(offsets) should resume.
  type: dict
  returned: when not in check mode
  sample: {invoices: 4711}
lost:
  description: Persistence IDs whose latest snapshot is ahead of the journal.
  type: list
  elements: str
  returned: success
  sample: []
label:
  description: Label of the archive in the backup catalog.
  type: str
  returned: success
  sample: 20261130T021500Z-actors
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.events import akka, akka_import, arguments, export
from ..module_utils.events.akka_import import AkkaImportOptions
from ..module_utils.events.import_target import BATCH
from ..module_utils.module_runner import run_module


def run(module: AnsibleModule) -> dict[str, object]:
    """Run the import, or preview it in check mode. Raises OperationError."""
    options = module.params
    label, archive, path = export.find_verified_archive(options["directory"], options["archive"])
    names = ("mapping", "schema", "snapshot_schema", "ordering", "on_conflict", "identity", "batch", "offsets")
    desired = AkkaImportOptions(**{name: options[name] for name in names})
    outcome = akka_import.import_archive(
        arguments.build_store_database(options), archive, path, desired, check=module.check_mode
    )
    return arguments.serialize_import_result(outcome, label)


def main() -> None:
    """Run the module."""
    argument_spec = {
        **arguments.COMMON_ARGUMENTS,
        "mapping": {"type": "str", "choices": list(akka.MAPPINGS), "default": "default"},
        "schema": {"type": "str", "default": ""},
        "snapshot_schema": {"type": "str", "default": ""},
        "ordering": {"type": "str", "choices": [akka.DENSE, akka.KEEP], "default": akka.DENSE},
        "on_conflict": {"type": "str", "choices": ["refuse", "skip"], "default": "refuse"},
        "identity": {"type": "str", "default": "", "no_log": True},
        "batch": {"type": "int", "default": BATCH},
        "offsets": {"type": "dict", "default": {}},
    }
    run_module(run, argument_spec, {OperationError: "Cannot import the journal into {params[login_db]}: {error}"})


if __name__ == "__main__":
    main()
