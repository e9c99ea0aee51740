# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Documentation that the modules with the steps of an upgrade share."""

from __future__ import annotations


class ModuleDocFragment:
    """Both versions of one host, and how Patroni runs there."""

    DOCUMENTATION = r"""
options:
  old:
    description: The version that the cluster has. Only V(inspect) does without it.
    type: dict
    suboptions: &version
      version:
        description: The major version.
        type: int
        required: true
      data_dir:
        description: Its data directory.
        type: path
        required: true
      bin_dir:
        description: Folder of its programs.
        type: path
        required: true
  new:
    description: The version that the cluster gets. Only V(inspect) does without it.
    type: dict
    suboptions: *version
  wal_dir:
    description: Folder of the WAL, to which C(pg_wal) in the data directory is a link; empty where WAL is in the data directory.
    type: path
    default: ""
  user:
    description: System user of PostgreSQL, whose name the superuser has.
    type: str
    default: postgres
  socket_dir:
    description: Folder of PostgreSQL's socket.
    type: path
    default: /var/run/postgresql
  port:
    description: PostgreSQL's port.
    type: int
    default: 5432
  folder:
    description: Folder for the state of the upgrade and what replicas get from the primary. Only root reads it.
    type: path
    default: /var/lib/holdfast/upgrade
  config_file:
    description: Patroni's configuration.
    type: path
    default: /etc/patroni/config.yml
  unit:
    description: Patroni's systemd unit. Empty where none runs.
    type: str
    default: patroni.service
  accept:
    description: Problems that the step does not refuse, by the word that stands in them.
    type: list
    elements: str
    default: []
  jobs:
    description: How many tables or databases are worked on at once. 0 means one for each core.
    type: int
    default: 0
"""
