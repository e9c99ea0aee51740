#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Import an archive into a Marten event store."""

from __future__ import annotations

DOCUMENTATION = r"""
module: event_store_import
short_description: Import an archive into a Marten event store
version_added: 0.2.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Imports streams, events and tags into tables created by the application. IDs, stream versions, timestamps, tenants and metadata
    are preserved.
  - Existing events are left unchanged, so the import is idempotent and can be rerun after an interruption.
  - Before writing, the module verifies the file checksums and checks that the store and the archive use the same stream identity, tenancy
    and partitioning. If the archive starts partway through a stream, the store must already contain that stream's earlier events. With
    O(mode=preserve), the import fails if a projection daemon is active or an application is writing events.
extends_documentation_fragment:
  - holdfast.persistence.events
options:
  schema:
    description: Schema that contains C(mt_events).
    type: str
    default: events
  mode:
    description:
      - V(preserve) keeps the original sequence numbers. It also updates the event sequence and C(HighWaterMark) so that projection daemons
        neither skip nor replay events.
      - V(append) assigns new sequence numbers while preserving event order. Applications and projection daemons can keep running during the
        import.
    type: str
    choices: [preserve, append]
    default: preserve
  on_conflict:
    description: How to handle conflicts in streams or in tables exported with C(extra_tables). V(refuse) fails the import. V(skip)
      skips and reports the affected streams and tables.
    type: str
    choices: [refuse, skip]
    default: refuse
  rebuild_keys:
    description: >-
      Whether to drop key constraints before loading and recreate them afterward, all in one transaction. Applies only to an empty store.
      Requires table ownership.
    type: bool
    default: false
  documents:
    description:
      - Whether to import projection documents and the projection daemon's progress. Applies only if the archive contains documents and no
        stream is skipped. The store must not already contain documents, progress records or other events.
    type: bool
    default: true
  accept_locks:
    description: Advisory lock keys to ignore when checking for active daemons.
    type: list
    elements: int
    default: []
  identity:
    description: Contents of the C(age-keygen) identity file used to decrypt the archive. Requires C(age) on the host.
    type: str
    default: ''
  batch:
    description: Number of events per transaction when importing into a non-empty store. Other writers are blocked during each transaction.
    type: int
    default: 10000
  parallel:
    description: Number of archive files to load in parallel when importing into an empty store.
    type: int
    default: 2
"""

EXAMPLES = r"""
- name: Import January's events into the original database
  holdfast.persistence.event_store_import:
    login_db: orderdb
    archive: orders-january

- name: Preview an import
  holdfast.persistence.event_store_import:
    login_db: orderdb
    archive: orders-january
  check_mode: true
"""

RETURN = r"""
inserted:
  description: Number of events inserted.
  type: int
  returned: success
  sample: 86
present:
  description: Number of events already in the store.
  type: int
  returned: success
  sample: 0
streams:
  description: Number of streams created.
  type: int
  returned: success
  sample: 21
conflicts:
  description: Skipped streams and tables, each with a reason.
  type: list
  elements: str
  returned: success
  sample: []
completed:
  description: Tables, sequences and high-water marks that had to be brought up to date in a non-empty store, for example after an
    interrupted import.
  type: list
  elements: str
  returned: success
  sample: [mt_event_tag_sku, HighWaterMark]
rebuild:
  description: Projections that must be rebuilt because they have already advanced past some of the imported events.
  type: list
  elements: str
  returned: success
  sample: []
documents:
  description: V(carried) if projection documents and daemon progress were imported. Otherwise, the reason they were skipped.
  type: str
  returned: success
  sample: carried
sequences:
  description: Lower bound for each event sequence after an import with O(mode=preserve), keyed by tenant.
  type: dict
  returned: success
  sample: {'': 86}
label:
  description: Label of the archive in the backup catalog.
  type: str
  returned: success
  sample: 20261130T021500Z-orders-january
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.events import arguments, export, marten_import
from ..module_utils.events.import_target import APPEND, BATCH, PRESERVE, REFUSE, SKIP, MartenImportOptions
from ..module_utils.module_runner import run_module


def run(module: AnsibleModule) -> dict[str, object]:
    """Run the import, or preview it in check mode. Raises OperationError."""
    options = module.params
    label, archive, path = export.find_verified_archive(options["directory"], options["archive"])
    names = ("schema", "mode", "on_conflict", "rebuild_keys", "documents", "identity", "batch", "parallel")
    desired = MartenImportOptions(
        **{name: options[name] for name in names}, accept_locks=tuple(options["accept_locks"])
    )
    outcome = marten_import.import_archive(
        arguments.build_store_database(options), archive, path, desired, check=module.check_mode
    )
    return arguments.serialize_import_result(outcome, label)


def main() -> None:
    """Run the module."""
    argument_spec = {
        **arguments.COMMON_ARGUMENTS,
        "schema": {"type": "str", "default": "events"},
        "mode": {"type": "str", "choices": [PRESERVE, APPEND], "default": PRESERVE},
        "on_conflict": {"type": "str", "choices": [REFUSE, SKIP], "default": REFUSE},
        "rebuild_keys": {"type": "bool", "default": False, "no_log": False},
        "documents": {"type": "bool", "default": True},
        "accept_locks": {"type": "list", "elements": "int", "default": []},
        "identity": {"type": "str", "default": "", "no_log": True},
        "batch": {"type": "int", "default": BATCH},
        "parallel": {"type": "int", "default": 2},
    }
    run_module(run, argument_spec, {OperationError: "Cannot import events into {params[login_db]}: {error}"})


if __name__ == "__main__":
    main()
