# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Options shared by the PostgreSQL upgrade modules."""

from __future__ import annotations


class ModuleDocFragment:
    """Options that describe a host's old and new PostgreSQL installations and its Patroni service."""

    DOCUMENTATION = r"""
options:
  old:
    description: The installation to upgrade from. Required for every step except V(inspect).
    type: dict
    suboptions: &version
      version:
        description: PostgreSQL major version.
        type: int
        required: true
      data_dir:
        description: Path to the data directory.
        type: path
        required: true
      bin_dir:
        description: Directory that contains the PostgreSQL binaries.
        type: path
        required: true
  new:
    description: The installation to upgrade to. Required for every step except V(inspect).
    type: dict
    suboptions: *version
  wal_dir:
    description: Directory that the C(pg_wal) symbolic link points to. Leave empty if WAL is stored in the data directory.
    type: path
    default: ""
  user:
    description: Operating system user that runs PostgreSQL. The database superuser must have the same name.
    type: str
    default: postgres
  socket_dir:
    description: PostgreSQL Unix socket directory.
    type: path
    default: /var/run/postgresql
  port:
    description: Port that PostgreSQL listens on.
    type: int
    default: 5432
  directory:
    description: Directory for the upgrade state and the files transferred from the primary to the replicas. Readable only by root.
    type: path
    default: /var/lib/holdfast/upgrade
  config_file:
    description: Path to the Patroni configuration file.
    type: path
    default: /etc/patroni/config.yml
  unit:
    description: Name of the Patroni systemd unit. Set to an empty string if there is none.
    type: str
    default: patroni.service
  lead:
    description: Whether this host acts as the primary.
    type: bool
    default: false
  plan:
    description: The plan that O(step=plan) returned on the primary, for the step that creates the new cluster.
    type: dict
    default: {}
  accept:
    description: Problems to ignore, each identified by the keyword shown in its error message.
    type: list
    elements: str
    default: []
  replica:
    description: Type of replica to wait for before allowing writes. Use V(synchronous) if synchronous replication is enabled.
    type: str
    choices: [none, streaming, synchronous]
    default: none
  stall_timeout:
    description: Number of seconds without progress after which a step fails.
    type: int
    default: 3600
  jobs:
    description: Number of tables or databases to process in parallel. V(0) runs one job per CPU core.
    type: int
    default: 0
"""
