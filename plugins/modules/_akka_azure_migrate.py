#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Module that reads a journal of Akka.Persistence.Azure into an archive for PostgreSQL."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _akka_azure_migrate
short_description: Read a journal of Akka.Persistence.Azure into an archive for PostgreSQL
version_added: 0.3.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - Reads events from Azure Table and snapshots from Azure Blob, takes them out of their envelopes, and writes an archive that
    M(holdfast.persistence.akka_import) brings into tables of Akka.Persistence.Sql.
  - Reads only what O(known) lacks. It may run while actors write, again and again, and once more when they have stopped.
  - A run that was killed is continued by the next one. So is an archive that was not imported yet; delete its folder afterwards.
  - The playbook C(akka_azure_migrate) does all of it.
options:
  connection_string:
    description:
      - Connection string of the storage account, with its key or a shared access signature that allows reading and listing tables and
        blobs.
    type: str
  account:
    description:
      - Name of the storage account, if there is no O(connection_string). The Python library azure-identity then finds an identity of
        the host or of C(az login).
    type: str
  endpoint_suffix:
    description: How addresses of the O(account) end.
    type: str
    default: core.windows.net
  table:
    description: Table of the journal.
    type: str
    default: AkkaPersistenceDefaultTable
  container:
    description: Container of the snapshots.
    type: str
    default: akka-persistence-default-container
  snapshots_folder:
    description: Folder of the snapshots in their container, if the plugin has one set.
    type: str
    default: ''
  mapping:
    description: The table mapping of the journal in PostgreSQL.
    type: str
    choices: [default, postgresql]
    default: default
  known:
    description:
      - What PostgreSQL has. C(events) is the last number by persistence id, C(snapshots) the time in ticks by persistence id and
        number. C(holdfast-backup events-known) tells it on a backup host.
    type: dict
    default: {}
  accept_adapters:
    description: Whether manifests of event adapters may be lost. Journals in PostgreSQL have no column for them.
    type: bool
    default: false
  folder:
    description: Folder on this host, in which the archive lies as C(events/LABEL).
    type: path
    required: true
  archive:
    description: Name of the archive, up to 63 lower case letters, digits, - and _.
    type: str
    default: azure
  part:
    description: Events of one file. A run that continues a killed one reads again what was not in a whole file yet.
    type: int
    default: 50000
requirements:
  - azure-data-tables and azure-storage-blob for the Python of the host
  - zstd on the host
attributes:
  check_mode:
    description: Reads keys alone, tells what would be read, and writes nothing.
    support: full
  diff_mode:
    description: Has nothing to show.
    support: none
"""

EXAMPLES = r"""
- name: Read what Azure has
  holdfast.persistence._akka_azure_migrate:
    connection_string: "{{ lookup('ansible.builtin.env', 'AZURE_STORAGE_CONNECTION_STRING') }}"
    table: AkkaJournal
    container: akka-snapshots
    folder: /var/tmp/azure
  register: azure

- name: Bring it into PostgreSQL
  holdfast.persistence.akka_import:
    login_db: orderdb
    folder: /var/tmp/azure
    archive: "{{ azure.label }}"
"""

RETURN = r"""
label:
  description: Label of the archive.
  type: str
  returned: when not in check mode
  sample: 20261130T021500Z-azure
path:
  description: Folder of the archive.
  type: str
  returned: when not in check mode
  sample: /var/tmp/azure/events/20261130T021500Z-azure
events:
  description: Events that the archive holds, or would hold.
  type: int
  returned: success
  sample: 225
snapshots:
  description: Snapshots that the archive holds, or would hold.
  type: int
  returned: success
  sample: 16
actors:
  description: Persistence ids in the account.
  type: int
  returned: success
  sample: 37
foreign_snapshots:
  description: Persistence ids for which the plugin recovers the snapshot of another, with that other. The archive has it right.
  type: dict
  returned: success
  sample: {account-2: account-20}
half_written:
  description:
    - Persistence ids with tagged events whose tags the service refused, since the id has a C(/). The plugin told the actor that the write
      failed, but the event is in the journal and comes along.
  type: list
  elements: str
  returned: success
  sample: []
left_behind:
  description: Rows that are no part of a journal, by partition and key. They stay where they are.
  type: list
  elements: str
  returned: success
  sample: []
"""

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.events import akka, azure_read, export
from ..module_utils.events.archive import check_name
from ..module_utils.events.azure_account import Account, Way
from ..module_utils.events.azure_read import Known, Order
from ..module_utils.refusal import Refusal


def run(module: AnsibleModule) -> dict[str, object]:
    """Read, or tell what would be read. Raises Refusal."""
    options = module.params
    way = Way(
        options["table"],
        options["container"],
        options["connection_string"] or "",
        options["account"] or "",
        options["endpoint_suffix"],
    )
    order = Order(
        check_name(options["archive"]),
        options["mapping"],
        way,
        options["snapshots_folder"],
        options["accept_adapters"],
        max(1, options["part"]),
    )
    known = Known(options["known"].get("events") or {}, options["known"].get("snapshots") or {})
    act = azure_read.inspect if module.check_mode else azure_read.read
    with export.in_words(f"archive {order.name}"), Account(way) as account:
        found = act(account, options["folder"], order, known)
    return {"changed": True, **found}


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "connection_string": {"type": "str", "no_log": True},
            "account": {"type": "str"},
            "endpoint_suffix": {"type": "str", "default": "core.windows.net"},
            "table": {"type": "str", "default": "AkkaPersistenceDefaultTable"},
            "container": {"type": "str", "default": "akka-persistence-default-container"},
            "snapshots_folder": {"type": "str", "default": ""},
            "mapping": {"type": "str", "choices": list(akka.MAPPINGS), "default": "default"},
            "known": {"type": "dict", "default": {}},
            "accept_adapters": {"type": "bool", "default": False},
            "folder": {"type": "path", "required": True},
            "archive": {"type": "str", "default": "azure"},
            "part": {"type": "int", "default": azure_read.PART_EVENTS},
        },
        mutually_exclusive=[("connection_string", "account")],
        required_one_of=[("connection_string", "account")],
        supports_check_mode=True,
    )
    try:
        module.exit_json(**run(module))
    except Refusal as error:
        module.fail_json(msg=f"The journal in Azure can't be read: {error}")


if __name__ == "__main__":
    main()
