#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Check a member's data directory and parameters before Patroni is configured.

`has_data` is true if this directory or any member that responds has data, in which case no member may run initdb.
`is_server_running` is true if PostgreSQL accepts local connections.
"""

from __future__ import annotations

DOCUMENTATION = r"""
module: _patroni_prepare
short_description: Check a member's data directory and parameters before Patroni is configured
author: The holdfast.persistence authors (@holdfast)
description:
  - Fails unless O(path) is missing, is empty, or belongs to the Patroni cluster O(cluster_name).
  - Validates the names, units, ranges and choices of O(parameters) against C(pg_settings), if the local server is running.
options:
  path:
    description: The data directory.
    type: path
    required: true
  cluster_name:
    description: Patroni's scope.
    type: str
    required: true
  version:
    description: PostgreSQL major version on this host.
    type: int
    required: true
  peers:
    description: REST API URLs of the other members.
    type: list
    elements: str
    default: []
  parameters:
    description: PostgreSQL parameter names and values. Null values are skipped.
    type: dict
    default: {}
  extension_prefixes:
    description: Parameter name prefixes for extensions that are neither loaded yet nor in C(shared_preload_libraries).
    type: list
    elements: str
    default: []
  library_dir:
    description: PostgreSQL's library directory. If set, preloaded libraries must be installed and any required huge pages reserved.
    type: path
  undo_bootstrap:
    description:
      - Whether to release Patroni's bootstrap lock and rename O(path) and O(wal_path). Empty directories are not renamed.
      - Use this only if a previous call returned C(bootstrap_interrupted=true).
    type: bool
    default: false
  rebuild:
    description:
      - Clears the record of a missed restore. V(if_diverged) first reinitializes a member that is not following the leader.
      - Use this only if a previous call returned C(missed_restore=true).
    type: str
    choices: [never, if_diverged]
  wal_path:
    description: The WAL directory, if it is outside the data directory.
    type: str
    default: ""
extends_documentation_fragment:
  - holdfast.persistence.patroni
  - holdfast.persistence.postgresql
"""

EXAMPLES = r"""
# Private module.
"""

import contextlib
import hashlib
import os
import time
from urllib.parse import urlsplit

from ansible.module_utils.basic import AnsibleModule
from ansible.module_utils.common.yaml import yaml_load

from ..module_utils.errors import OperationError
from ..module_utils.etcd.client import EtcdError
from ..module_utils.etcd.keys import KeyEntry, Keyspace
from ..module_utils.host.files.content import fsync_path, read_text
from ..module_utils.host.files.privileges import run_as_directory_owner
from ..module_utils.host.polling import wait_until
from ..module_utils.host.tls.endpoints import TlsEndpoint
from ..module_utils.host.tls.probe import is_serving_certificate
from ..module_utils.patroni.agent import CONFIG_PATH, LEADER, connect_to_etcd_keyspace
from ..module_utils.patroni.cluster import has_missed_timeline, parse_cluster
from ..module_utils.patroni.connection import build_argument_spec, create_client
from ..module_utils.patroni.datadir import DataDirectory, verify_cluster_identity
from ..module_utils.patroni.rest import PatroniError, UntrustedCertificateError
from ..module_utils.pgbackrest.restore_state import MISSED_RESTORE_PREFIX
from ..module_utils.postgresql.admin_session import LOGIN_OPTIONS
from ..module_utils.postgresql.settings_check import require_valid_parameters

try:
    from yaml import YAMLError
except ImportError:
    # Check mode has not installed Patroni, which brings PyYAML. There is no configuration to parse then.
    YAMLError = ValueError  # type: ignore[assignment,misc]

CONTROL_BYTES = 8
REINITIALIZE_SECONDS = 120
ENABLED = "/etc/systemd/system/multi-user.target.wants/patroni.service"


def inspect_data_directory(path: str) -> DataDirectory:
    """Inspect a data directory, treating a missing one as empty. Raises OSError if it is unreadable."""
    try:
        entries = frozenset(os.listdir(path))
    except FileNotFoundError:
        return DataDirectory(path)
    return DataDirectory(
        path,
        entries,
        version=_read_file(path, "PG_VERSION").decode().strip(),
        control=_read_file(path, "global/pg_control")[:CONTROL_BYTES],
        postmaster_opts=_read_file(path, "postmaster.opts").decode(errors="replace"),
    )


def _read_file(path: str, name: str) -> bytes:
    try:
        with open(os.path.join(path, name), "rb") as stream:
            return stream.read()
    except FileNotFoundError:
        return b""


def query_member(params: dict, url: str) -> dict | None:
    """Return a member's response to GET /patroni, or None if it is down. Raises UntrustedCertificateError."""
    try:
        return create_client(params, url).get_allowing_503()
    except UntrustedCertificateError:
        raise
    except PatroniError:
        return None


def fetch_system_identifier(params: dict) -> str | None:
    """Return the first system identifier reported by a member, or None.

    Raises PatroniError if a member belongs to a different cluster.
    """
    for url in params["peers"]:
        # If all members are down, the directory is validated from its own files.
        if (state := query_member(params, url)) is None:
            continue
        scope = state.get("patroni", {}).get("scope")
        if scope != params["cluster_name"]:
            raise PatroniError(
                url,
                f"this member belongs to cluster {scope}",
                f"Expected {params['cluster_name']}. Correct cluster_name",
            )
        if state.get("database_system_identifier"):
            return state["database_system_identifier"]
    return None


def is_patroni_running(params: dict) -> bool:
    """Return whether Patroni responds on this host. Raises PatroniError if it belongs to a different cluster."""
    client = create_client(params)
    try:
        scope = client.get_allowing_503().get("patroni", {}).get("scope")
    except UntrustedCertificateError:
        raise
    except PatroniError:
        return False
    if scope != params["cluster_name"]:
        raise PatroniError(
            client.url,
            f"this host belongs to cluster {scope}",
            f"Expected {params['cluster_name']}. Check cluster_name and the target host",
        )
    return True


def find_abandoned_bootstrap(params: dict) -> Keyspace | None:
    """Return Patroni's keys if the bootstrap lock is held although no member is creating the cluster. Raises EtcdError.

    The lock is the key `initialize` with an empty value. It has no lease, and it gets the system identifier before the first leader
    is elected (Patroni 4.0.7, bootstrap and post_bootstrap in ha.py), so no client has written to such a cluster.
    """
    # The role enables the unit once the member has run.
    if (
        os.path.lexists(ENABLED)
        or "holdfast.persistence" not in (text := read_text(CONFIG_PATH))
        or is_patroni_running(params)
    ):
        return None
    config = yaml_load(text)
    if (config.get("scope"), config.get("postgresql", {}).get("data_dir")) != (params["cluster_name"], params["path"]):
        return None
    peers = (query_member(params, url) for url in params["peers"])
    if any(peer is not None and peer.get("state") != "stopped" for peer in peers):
        return None
    keys = connect_to_etcd_keyspace(config, 10)
    return keys if keys.get("initialize") == KeyEntry("") and not keys.get(LEADER) else None


def undo_bootstrap(module: AnsibleModule) -> None:
    """Move the partial directories aside, then release the bootstrap lock. Raises OSError, EtcdError."""
    suffix = time.strftime(".interrupted-%Y%m%dT%H%M%SZ", time.gmtime())
    for path in map(os.path.realpath, filter(os.path.isdir, (module.params["wal_path"], module.params["path"]))):
        if os.listdir(path):
            with run_as_directory_owner(os.path.dirname(path)):
                os.rename(path, path + suffix)
                fsync_path(os.path.dirname(path))
            module.warn(
                f"The PostgreSQL bootstrap was interrupted. Its files were moved to {path}{suffix}, which you can delete."
            )
    if keys := find_abandoned_bootstrap(module.params):
        keys.delete("initialize")


def has_missed_restore(params: dict) -> bool:
    """Return whether a restore has recorded this member as absent."""
    # This run may be the one that writes or repairs the configuration. It fails later if etcd stays unavailable.
    with contextlib.suppress(EtcdError, OSError, LookupError, TypeError, YAMLError):
        config = yaml_load(read_text(CONFIG_PATH))
        return bool(connect_to_etcd_keyspace(config, params["timeout"]).get(MISSED_RESTORE_PREFIX + config["name"]))
    return False


def clear_missed_restore(module: AnsibleModule) -> bool:
    """Start the member's copy if it needs one, then delete the record, and return whether there was one.

    The record must not outlast the old data, or a later run would delete the new data too.
    Raises OperationError, PatroniError, EtcdError.
    """
    params, config = module.params, yaml_load(read_text(CONFIG_PATH))
    keys, key = connect_to_etcd_keyspace(config, params["timeout"]), MISSED_RESTORE_PREFIX + config["name"]
    if not (is_recorded := bool(keys.get(key))) or module.check_mode:
        return is_recorded
    client = create_client(params)

    def has_old_data() -> bool:
        # The member is already copying if an earlier run was interrupted here.
        is_copying = client.get_allowing_503().get("state") == "creating replica"
        return not is_copying and has_missed_timeline(parse_cluster(client.get("/cluster")), config["name"])

    if params["rebuild"] == "if_diverged" and has_old_data():
        client.post("/reinitialize", {"force": True}, params["timeout"])
        if not wait_until(lambda: not has_old_data(), REINITIALIZE_SECONDS, 0.2):
            raise OperationError(
                f"Patroni has not started to copy the data after {REINITIALIZE_SECONDS} s",
                "Check journalctl -u patroni, then rerun site.yml",
            )
    keys.delete(key)
    return True


def compute_files_digest(paths: list[str]) -> str:
    """Return a combined digest of the files, skipping missing ones."""
    # This value is written to config.yml. Changing the algorithm would reload Patroni on every host during an upgrade.
    contents = [_read_file(*os.path.split(path)) for path in paths if path and os.path.exists(path)]
    checksums = sorted(hashlib.sha1(content, usedforsecurity=False).hexdigest() for content in contents)
    return hashlib.sha256("".join(checksums).encode()).hexdigest()


def validate_data_directory(params: dict) -> dict[str, object]:
    """Validate the data directory and return the module result."""
    directory = inspect_data_directory(params["path"])
    parent = os.path.dirname(params["path"])
    result = {
        "changed": False,
        "system_identifier": directory.system_identifier,
        "certificates": compute_files_digest([params["ca_cert"], params["client_cert"]]),
        "parent": parent if os.path.isdir(parent) else "",
        "bootstrap_interrupted": find_abandoned_bootstrap(params) is not None,
        "missed_restore": has_missed_restore(params),
        "new_cluster": False,
        "has_data": True,
    }
    if directory.is_empty or result["bootstrap_interrupted"]:
        # In check mode, a new host has no certificate with which to query the members.
        can_query = os.path.exists(params["client_cert"])
        has_data = can_query and fetch_system_identifier(params) is not None
        exists = (can_query and is_patroni_running(params)) or has_data
        return {**result, "state": "empty", "new_cluster": not exists, "has_data": has_data}
    if is_patroni_running(params):
        url = urlsplit(params["url"])
        own = TlsEndpoint("Patroni", url.hostname, url.port, params["client_cert"])
        return {**result, "state": "running", "stale_certificate": not is_serving_certificate(own, params["ca_cert"])}
    system = fetch_system_identifier(params)
    return {
        **result,
        "state": verify_cluster_identity(directory, params["cluster_name"], str(params["version"]), system),
    }


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec=build_argument_spec(
            path={"type": "path", "required": True},
            cluster_name={"type": "str", "required": True},
            version={"type": "int", "required": True},
            peers={"type": "list", "elements": "str", "default": []},
            parameters={"type": "dict", "default": {}},
            extension_prefixes={"type": "list", "elements": "str", "default": []},
            library_dir={"type": "path"},
            undo_bootstrap={"type": "bool", "default": False},
            rebuild={"type": "str", "choices": ["never", "if_diverged"]},
            wal_path={"type": "str", "default": ""},
            **LOGIN_OPTIONS,
        ),
        supports_check_mode=True,
    )
    try:
        if module.params["undo_bootstrap"]:
            if not module.check_mode:
                undo_bootstrap(module)
            module.exit_json(changed=True)
        if module.params["rebuild"]:
            module.exit_json(changed=clear_missed_restore(module))
        result = validate_data_directory(module.params)
        module.exit_json(**result, is_server_running=require_valid_parameters(module.params))
    except (OperationError, PatroniError, EtcdError, OSError) as error:
        module.fail_json(msg=str(error))


if __name__ == "__main__":
    main()
