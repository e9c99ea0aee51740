# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Options shared by the Valkey modules."""

from __future__ import annotations


class ModuleDocFragment:
    """The holdfast.persistence.valkey documentation fragment and its server, seeds, sentinel and moves sections."""

    DOCUMENTATION = r"""
options:
  username:
    description: ACL user to authenticate as. If omitted, the server's default user is used.
    type: str
  password:
    description: Password to authenticate with.
    type: str
  tls:
    description: Whether to connect over TLS. Certificates and host names are always verified.
    type: bool
    default: false
  ca_cert:
    description: Path to a PEM CA bundle for verifying server certificates. Overrides the system trust store.
    type: path
  client_cert:
    description: Path to the PEM client certificate, if the servers require one. The file may also contain the private key.
    type: path
  client_key:
    description: Path to the client's PEM private key. Not required if the key is included in O(client_cert).
    type: path
  server_name:
    description:
      - Host name to verify server certificates against. Defaults to the address used for the connection.
      - Useful for servers without stable addresses, such as Kubernetes pods.
    type: str
    version_added: 0.2.0
  timeout:
    description:
      - Timeout in seconds for connecting and for each reply.
      - A server can block for up to 5 seconds when it starts replicating from an unreachable primary. If the timeout is shorter than that,
        a busy server may be reported as down.
    type: float
    default: 10.0
requirements:
  - The valkey (C(python3-valkey)) or redis (C(python3-redis)) Python library on the host that runs the module
notes:
  - Run the module once per cluster, on a host that can reach the client ports of all servers. This is usually one of the Valkey hosts.
"""

    SERVER = r"""
options:
  host:
    description: IP address or host name of the server.
    type: str
    default: 127.0.0.1
  port:
    description: Port to connect to. If O(tls) is enabled, specify the TLS port.
    type: int
    default: 6379
"""

    SEEDS = r"""
options:
  nodes:
    description: Seed nodes in C(address:port) format. The first reachable node is used to discover the rest of the cluster.
    type: list
    elements: str
    required: true
"""

    SENTINEL = r"""
options:
  sentinel_port:
    description:
      - In replication mode, the port of the Sentinel that runs on each server's host. All servers must then be listed.
      - Set to V(0) in cluster mode.
    type: int
    default: 0
    version_added: 0.3.0
"""

    MOVES = r"""
options:
  time_budget:
    description:
      - Time limit in seconds for slot migration. RV(remaining) reports the number of slots left, and the next run resumes the migration.
      - V(0) disables the limit.
    type: float
    default: 0.0
  migration:
    description:
      - Slot migration method. V(atomic) migrates entire ranges on the server side (Valkey 9.0 and later). V(keys) migrates key by key.
      - V(auto) uses atomic migration if both servers support it, and falls back to V(keys) for any slots that fail.
      - V(auto) always migrates key by key if C(cluster-databases) is greater than 1, because atomic migration in Valkey 9.1.2 loses
        writes with multiple databases. The same applies with O(keys_per_second) or O(max_p99), which atomic migration cannot enforce.
    type: str
    choices: [auto, keys, atomic]
    default: auto
  keys_per_second:
    description: Maximum number of keys to migrate per second across all nodes. Unlimited by default.
    type: int
  max_p99:
    description:
      - Maximum 99th percentile probe latency on the source and target servers, in milliseconds. Migration is throttled to stay below it.
      - If omitted, slots are migrated as fast as the servers allow.
    type: float
  max_key_mib:
    description:
      - Maximum size of a migrated key, in MiB. Migrating a key blocks the server, which triggers a failover after C(cluster-node-timeout).
      - Servers with more data than this are first scanned for large keys, which requires the C(EVAL_RO) command.
        Set this option to V(0) or use O(migration=atomic) to skip the scan.
    type: int
    default: 64
    version_added: 0.3.0
  check_memory:
    description:
      - Whether to fail if the migrated keys would exceed C(maxmemory) on the target server. The estimate is based on the number of keys
        and the average key size on the source server.
      - Set to V(false) for caches, where eviction is acceptable.
    type: bool
    default: true
  wait_timeout:
    description: Maximum number of seconds to wait for all nodes to converge after a change.
    type: float
    default: 120.0
"""
