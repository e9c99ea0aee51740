#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Back up a Valkey cluster."""

from __future__ import annotations

DOCUMENTATION = r"""
module: valkey_backup
short_description: Create a consistent backup of all shards in a Valkey cluster
version_added: 0.2.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Streams one file per shard to this host using the replication protocol. No access to the servers' disks is required.
  - The backup is consistent across shards. Writes are paused on all primaries while the snapshots start. The pause typically lasts
    milliseconds and never exceeds O(max_pause), even if the module is interrupted. Reads are not affected. The backup includes every write
    acknowledged before the pause. The module checks replication offsets to verify that no shard advanced during the pause.
  - The backup is stored in C(valkey/LABEL) under O(backup_dir). Its manifest records the slot map, node IDs, offsets, versions, sizes and
    SHA-256 checksums. The directory is named C(LABEL.partial) until it is complete. The next run removes incomplete backups.
  - The module waits if slots are migrating, a primary is down, or a server is already saving a snapshot or rewriting its AOF.
options:
  backup_dir:
    description: Backup directory on this host.
    type: path
    required: true
  cluster:
    description: Cluster name to record in the manifest.
    type: str
    required: true
  set:
    description: Backup set ID, used to group PostgreSQL and Valkey backups that are taken together.
    type: str
    default: ""
  kind:
    description:
      - V(rdb) creates one RDB file per shard. The files contain the data as it was when the backup started.
      - V(aof) creates one AOF directory per shard, containing an RDB snapshot and the writes received while the snapshot was being
        transferred. This format captures the cluster as of the end of the backup. Writes pause for only one network round trip.
    type: str
    choices: [rdb, aof]
    default: rdb
  source:
    description:
      - V(auto) backs up each shard from an up-to-date replica, and falls back to the primary if there is none.
      - V(primary) uses only primaries, and V(replica) uses only replicas.
    type: str
    choices: [auto, primary, replica]
    default: auto
  max_pause:
    description: Maximum write pause in milliseconds. If an attempt takes longer, writes resume automatically and the module retries.
    type: int
    default: 500
  wait_timeout:
    description: Maximum number of seconds to wait for the cluster to be ready.
    type: float
    default: 60
  samples:
    description: Number of keys to sample per shard. Their digests are stored in the manifest and verified during restore drills.
    type: int
    default: 8
  rate_limit:
    description: Maximum network and disk throughput across all shards, in MiB per second. V(0) disables the limit.
    type: float
    default: 0
extends_documentation_fragment:
  - holdfast.persistence.valkey
  - holdfast.persistence.valkey.seeds
  - holdfast.persistence.valkey.sentinel
attributes:
  check_mode:
    description: Reports whether the cluster can be backed up and which servers would be used.
    support: full
  diff_mode:
    description: Not supported, because every run creates a new backup.
    support: none
seealso:
  - module: holdfast.persistence.valkey_restore
"""

EXAMPLES = r"""
- name: Back up the cluster
  holdfast.persistence.valkey_backup:
    nodes: [198.18.0.11:7001, 198.18.0.12:7001, 198.18.0.13:7001]
    cluster: orders
    backup_dir: /var/backups/holdfast
    username: backup
    password: "{{ vault_valkey_backup }}"
    tls: true
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/valkey-client.pem

- name: Show which servers would be used for the backup
  holdfast.persistence.valkey_backup:
    nodes: [198.18.0.11:7001, 198.18.0.12:7001, 198.18.0.13:7001]
    cluster: orders
    backup_dir: /var/backups/holdfast
  check_mode: true
"""

RETURN = r"""
label:
  description: Backup label, which is the start time in UTC. Empty in check mode.
  type: str
  returned: success
  sample: 20261126T041243Z
directory:
  description: Path to the backup.
  type: str
  returned: success
  sample: /var/backups/holdfast/valkey/20261126T041243Z
bytes:
  description: Total size of the backup files in bytes.
  type: int
  returned: success
  sample: 51392
key_count:
  description: Number of keys.
  type: int
  returned: success
  sample: 600
pause_ms:
  description: Duration of the write pause in milliseconds.
  type: float
  returned: success
  sample: 12.4
skew_ms:
  description: Time between the first and last shard snapshots during the write pause, in milliseconds.
  type: float
  returned: success
  sample: 0.1
attempts:
  description: Number of attempts needed to obtain a consistent snapshot.
  type: int
  returned: success
  sample: 1
seconds:
  description: Total duration of the backup in seconds.
  type: float
  returned: success
  sample: 1.8
shards:
  description: The backup source for each shard.
  type: list
  elements: dict
  returned: success
  sample:
    - {slots: 0-6826 10923-12287, primary: "198.18.0.11:7001", source: "198.18.0.12:7002"}
    - {slots: 6827-10922, primary: "198.18.0.12:7001", source: "198.18.0.13:7002"}
    - {slots: 12288-16383, primary: "198.18.0.13:7001", source: "198.18.0.11:7002"}
  contains:
    slots:
      description: The shard's slot ranges.
      type: str
    primary:
      description: Primary node of the shard.
      type: str
    source:
      description: Source server for the shard's backup.
      type: str
"""

import contextlib
import time
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.backup.scheduling import context as contexts
from ..module_utils.backup.storage import service_user
from ..module_utils.backup.valkey import backup_planning
from ..module_utils.backup.valkey.backup_planning import BackupSource
from ..module_utils.backup.valkey.backup_run import BackupRequest, BackupSession, take_backup
from ..module_utils.errors import OperationError
from ..module_utils.valkey import connection, slot_ranges
from ..module_utils.valkey.module_runner import run_valkey_module
from ..module_utils.valkey.node_options import parse_endpoints

MEBIBYTE = 1 << 20

# Time to wait for another Valkey backup or restore on this host to finish.
LOCK_SECONDS = 10.0

ARGUMENTS: dict[str, Any] = {
    "nodes": {"type": "list", "elements": "str", "required": True},
    "backup_dir": {"type": "path", "required": True},
    "cluster": {"type": "str", "required": True},
    "set": {"type": "str", "default": ""},
    "kind": {"type": "str", "choices": list(backup_planning.KINDS), "default": backup_planning.RDB},
    "source": {"type": "str", "choices": list(backup_planning.SOURCES), "default": backup_planning.AUTO},
    "max_pause": {"type": "int", "default": 500},
    "wait_timeout": {"type": "float", "default": 60.0},
    "samples": {"type": "int", "default": 8},
    "rate_limit": {"type": "float", "default": 0.0},
    **connection.build_argument_spec(),
    **connection.SENTINEL_ARGUMENTS,
}


def parse_backup_request(params: dict[str, Any]) -> BackupRequest:
    """Build the desired state from the module parameters. Raises OperationError if an address or limit is invalid."""
    if params["max_pause"] < 1 or params["samples"] < 0 or params["rate_limit"] < 0:
        raise OperationError(
            f"An option is out of range: max_pause={params['max_pause']}, samples={params['samples']}, rate_limit={params['rate_limit']}",
            "max_pause must be at least 1, and samples and rate_limit must not be negative.",
        )
    return BackupRequest(
        nodes=parse_endpoints(params["nodes"]),
        cluster=params["cluster"],
        backup_dir=params["backup_dir"],
        set=params["set"],
        kind=params["kind"],
        source=params["source"],
        max_pause=params["max_pause"] / 1000,
        wait=params["wait_timeout"],
        samples=params["samples"],
        rate=params["rate_limit"] * MEBIBYTE or None,
    )


def describe_backup_sources(sources: tuple[BackupSource, ...]) -> list[dict[str, str]]:
    """Return the backup source for each shard."""
    return [
        {
            "slots": slot_ranges.format_ranges(source.slots),
            "primary": source.primary.endpoint,
            "source": source.node.endpoint,
        }
        for source in sources
    ]


def run(module: AnsibleModule) -> dict[str, Any]:
    """Create the backup and return the module result. Raises OperationError, ValkeyError, OSError."""
    begin = time.monotonic()
    desired, options = parse_backup_request(module.params), connection.parse_connection_options(module.params)
    if module.check_mode:
        with contextlib.closing(BackupSession(desired, options)) as session:
            session.wait_for_source_nodes()
        numbers = {"bytes": 0, "key_count": 0, "pause_ms": 0.0, "skew_ms": 0.0, "attempts": 0, "seconds": 0.0}
        shards = describe_backup_sources(session.sources)
        return {"changed": True, "label": "", "directory": "", "shards": shards, **numbers}
    with contexts.hold_host_lock(backup_planning.ENGINE, LOCK_SECONDS, "valkey_backup"):
        taken = take_backup(desired, options)
    position = taken.manifest.position
    return {
        "changed": True,
        "label": taken.manifest.label,
        "directory": taken.path,
        "bytes": taken.manifest.bytes,
        "key_count": taken.manifest.extras["keys"],
        "pause_ms": position["held_ms"],
        "skew_ms": position["skew_ms"],
        "attempts": position["attempts"],
        "seconds": round(time.monotonic() - begin, 3),
        "shards": [{name: shard[name] for name in ("slots", "primary", "source")} for shard in position["shards"]],
    }


def run_as_backup_user(module: AnsibleModule) -> dict[str, Any]:
    """Call run with the privileges of the backup user. Raises OperationError, ValkeyError."""
    try:
        with service_user.run_as_backup_user(module.params["backup_dir"], module.check_mode):
            return run(module)
    except OSError as error:
        raise OperationError(f"{module.params['backup_dir']}: {error}. The incomplete backup was discarded.") from error


def main() -> None:
    """Run the module."""
    run_valkey_module(run_as_backup_user, ARGUMENTS)


if __name__ == "__main__":
    main()
