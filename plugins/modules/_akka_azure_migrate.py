#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Export an Akka.Persistence.Azure journal to an archive for PostgreSQL.

`foreign_snapshots` maps each persistence ID for which the Azure plugin loads another actor's snapshot to that actor; the archive has
the correct snapshots. `half_written` lists the IDs whose tags Azure rejected because the ID contains a slash: the plugin reported those
writes as failed, but their events were stored and are migrated. `left_behind` lists rows that are not journal entries.
"""

from __future__ import annotations

DOCUMENTATION = r"""
module: _akka_azure_migrate
short_description: Export an Akka.Persistence.Azure journal to an archive for PostgreSQL
author: The holdfast.persistence authors (@holdfast)
description:
  - Writes the events and snapshots that are not listed in O(known) to the archive C(azure), for M(holdfast.persistence.akka_import).
  - If the archive is incomplete or has not been imported yet, the next run appends to it. After the import, delete its directory.
options:
  connection_string:
    description:
      - Storage account connection string, containing the account key or a shared access signature with read and list permissions
        on tables and blobs.
    type: str
  account:
    description:
      - Storage account name, as an alternative to O(connection_string). The azure-identity library then authenticates with the host's
        managed identity or the C(az login) credentials.
    type: str
  table:
    description: Name of the journal table.
    type: str
    default: AkkaPersistenceDefaultTable
  container:
    description: Name of the snapshot container.
    type: str
    default: akka-persistence-default-container
  snapshots_dir:
    description: Path prefix of the snapshots in the container, if one is configured in the plugin.
    type: str
    default: ''
  mapping:
    description: Table mapping of the target PostgreSQL journal.
    type: str
    choices: [default, postgresql]
    default: default
  known:
    description:
      - Data already in PostgreSQL, as printed by C(holdfast-backup events-known) on a backup host. C(events) maps persistence IDs to their
        last sequence number. C(snapshots) contains snapshot timestamps in ticks, keyed by persistence ID and sequence number.
    type: dict
    default: {}
  accept_adapters:
    description: Whether to discard event adapter manifests, which a PostgreSQL journal cannot store.
    type: bool
    default: false
  directory:
    description: Base directory on the target host. The archive is written to its C(events/LABEL) subdirectory.
    type: path
    required: true
  part:
    description: Number of events per file. An interrupted run resumes after the last complete file.
    type: int
    default: 50000
requirements:
  - The azure-data-tables and azure-storage-blob Python packages on the host
  - zstd on the host
"""

EXAMPLES = r"""
# Private module.
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.events import akka, azure_download, export
from ..module_utils.events.azure_account import AccountSettings, StorageAccount
from ..module_utils.events.azure_download import DownloadOptions, ImportedActorProgress
from ..module_utils.module_runner import run_module


def run(module: AnsibleModule) -> dict[str, object]:
    """Run the export, or preview it in check mode. Raises OperationError."""
    options = module.params
    settings = AccountSettings(
        options["table"], options["container"], options["connection_string"] or "", options["account"] or ""
    )
    download_options = DownloadOptions(
        "azure",
        options["mapping"],
        settings,
        options["snapshots_dir"],
        options["accept_adapters"],
        max(1, options["part"]),
    )
    known = ImportedActorProgress(options["known"].get("events") or {}, options["known"].get("snapshots") or {})
    act = azure_download.preview_download if module.check_mode else azure_download.download_journal
    with export.translate_os_errors(f"archive {download_options.name}"), StorageAccount(settings) as account:
        found = act(account, options["directory"], download_options, known)
    return {"changed": True, **found}


def main() -> None:
    """Run the module."""
    argument_spec = {
        "connection_string": {"type": "str", "no_log": True},
        "account": {"type": "str"},
        "table": {"type": "str", "default": "AkkaPersistenceDefaultTable"},
        "container": {"type": "str", "default": "akka-persistence-default-container"},
        "snapshots_dir": {"type": "str", "default": ""},
        "mapping": {"type": "str", "choices": list(akka.MAPPINGS), "default": "default"},
        "known": {"type": "dict", "default": {}},
        "accept_adapters": {"type": "bool", "default": False},
        "directory": {"type": "path", "required": True},
        "part": {"type": "int", "default": azure_download.PART_EVENTS},
    }
    failures = {OperationError: "Cannot read the Azure journal: {error}"}
    run_module(
        run,
        argument_spec,
        failures,
        mutually_exclusive=[("connection_string", "account")],
        required_one_of=[("connection_string", "account")],
    )


if __name__ == "__main__":
    main()
