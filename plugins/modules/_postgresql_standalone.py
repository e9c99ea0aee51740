#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Prepare a standalone PostgreSQL server for adoption and stop it at cutover."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _postgresql_standalone
short_description: Prepare a standalone PostgreSQL server for adoption and stop it at cutover
author: The holdfast.persistence authors (@holdfast)
description:
  - Used by C(adopt.yml) to manage a server that uses the Debian directory layout (C(/etc/postgresql/VERSION/NAME)).
  - Adds a drop-in file to C(conf.d), prepends a block to C(pg_hba.conf), creates the C(replicator) user, and updates C(start.conf) at
    cutover. The data directory is never modified directly.
options:
  state:
    description:
      - V(inspected) only returns the server's status.
      - V(checked) inspects the server and fails if it cannot be adopted.
      - V(followable) allows the cluster hosts to replicate from the server. No restart is needed.
      - V(stopped) runs a checkpoint, then stops and disables the server to prevent further writes.
      - V(started) re-enables and starts the server.
    type: str
    choices: [inspected, checked, followable, stopped, started]
    required: true
  version:
    description: Major version of the standalone server.
    type: str
    required: true
  name:
    description: Debian cluster name of the standalone server.
    type: str
    default: main
  target:
    description: The target cluster. Required if O(state=checked).
    type: dict
    suboptions:
      version:
        description: Major version.
        type: str
        required: true
      settings:
        description: PostgreSQL settings for the target cluster.
        type: dict
        default: {}
      glibc:
        description: The glibc version installed on the cluster hosts.
        type: str
        default: ""
  accept:
    description: Risks that you accept. These do not block adoption.
    type: list
    elements: str
    choices: [altered, certificate, collation, md5, slots, unlogged]
    default: []
  followers:
    description: Networks allowed to replicate from the server, in CIDR notation. Required if O(state=followable).
    type: list
    elements: str
    default: []
  password:
    description: Password for the C(replicator) user. Required if O(state=followable).
    type: str
  certificate:
    description: Path to a PEM file containing the private key and the server certificate presented to replicas.
    type: path
    required: true
"""

EXAMPLES = r"""
# Private module.
"""

import json
import os
import pwd
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.host.files.content import read_text, replace_file
from ..module_utils.host.files.privileges import run_as_directory_owner
from ..module_utils.module_runner import run_module
from ..module_utils.postgresql.adoption import (
    ACCEPTABLE_PROBLEMS,
    MANAGED_MARKER,
    SETTINGS,
    DebianCluster,
    StandaloneServerState,
    TargetCluster,
    find_adoption_problems,
    parse_control_data,
    parse_pg_lsclusters,
    replace_managed_hba_block,
)
from ..module_utils.postgresql.client import SqlClient
from ..module_utils.postgresql.scram import generate_verifier
from ..module_utils.postgresql.sql import CONFIGURED_SETTINGS

USER = "postgres"
DISABLED = f"# Written by Ansible ({MANAGED_MARKER}): a cluster has taken this server's data over.\ndisabled\n"
STOPPED_STATES = ("shut down", "shut down in recovery")
QUERY = f"""
SELECT json_build_object(
  'version', current_setting('server_version_num')::int / 10000,
  'replica', pg_is_in_recovery(),
  'settings', (SELECT json_object_agg(name, setting) FROM pg_settings WHERE name IN ({", ".join(f"'{name}'" for name in SETTINGS)})),
  'declared', (SELECT json_object_agg(name, value) FROM {CONFIGURED_SETTINGS} WHERE source = 'configuration file'
    AND sourcefile NOT LIKE '%/holdfast-adopt.conf'),
  'altered', (SELECT json_agg(name ORDER BY name) FROM {CONFIGURED_SETTINGS} WHERE sourcefile LIKE '%/postgresql.auto.conf'),
  'md5', (SELECT json_agg(rolname ORDER BY rolname) FROM pg_authid WHERE rolpassword LIKE 'md5%'),
  'slots', (SELECT json_agg(slot_name ORDER BY slot_name) FROM pg_replication_slots WHERE NOT temporary),
  'tablespaces', (SELECT json_agg(spcname ORDER BY spcname) FROM pg_tablespace WHERE spcname !~ '^pg_'),
  'collations', (SELECT json_object_agg(datname, datcollversion) FROM pg_database WHERE datlocprovider = 'c' AND datcollversion <> ''),
  'databases', (SELECT json_agg(datname ORDER BY datname) FROM pg_database WHERE datallowconn),
  'replicator', (SELECT coalesce(shobj_description(oid, 'pg_authid'), '') FROM pg_authid WHERE rolname = 'replicator'))
"""
UNLOGGED = "SELECT count(*) FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r'"


class StandaloneServer:
    """A server with the Debian layout. All methods can raise OperationError."""

    def __init__(self, module: AnsibleModule) -> None:
        self._module = module
        self._version, self._name = module.params["version"], module.params["name"]
        self.directory = f"/etc/postgresql/{self._version}/{self._name}"
        self.start_conf_path = os.path.join(self.directory, "start.conf")
        self.listed = self.find_debian_cluster()

    def _run_command(self, words: list[str], text: str | None = None) -> str:
        environment = {"LC_ALL": "C", "PGAPPNAME": "adopt"}
        code, out, errors = self._module.run_command(words, data=text, environ_update=environment, cwd="/")
        if code != 0:
            raise OperationError(f"{words[0]} failed: {(errors or out).strip()[-500:]}")
        return out

    def find_debian_cluster(self) -> DebianCluster:
        """Return the server's current entry in pg_lsclusters."""
        path = self._module.get_bin_path("pg_lsclusters")
        if path is None:
            raise OperationError("No Debian-style PostgreSQL installation was found (pg_lsclusters is missing)")
        clusters = parse_pg_lsclusters(self._run_command([path, "--no-header"]))
        for found in clusters:
            if (found.version, found.name) == (self._version, self._name):
                if not os.path.exists(os.path.join(found.data_dir, "PG_VERSION")):
                    raise OperationError(f"{found.data_dir}, configured in {self.directory}, is not a data directory")
                return found
        names = ", ".join(f"{found.version}/{found.name}" for found in clusters) or "none"
        raise OperationError(
            f"{self.directory} does not exist (found: {names}). The cluster uses PostgreSQL {self._version}. If the major version "
            "differs, run pg_upgradecluster first. If the name differs, set adopt_name"
        )

    def query(self, statement: str, database: str = "postgres") -> str:
        """Run SQL as the superuser. This uses psql, because the host is not part of the cluster and may have no driver."""
        runuser = self._module.get_bin_path("runuser", required=True)
        psql = SqlClient(port=self.listed.port).build_psql_command("", database)
        return self._run_command([runuser, "-u", USER, "--", *psql], statement).strip()

    def read_control_data(self) -> tuple[str, str]:
        """Return the cluster state and latest checkpoint LSN."""
        path = f"/usr/lib/postgresql/{self._version}/bin/pg_controldata"
        return parse_control_data(self._run_command([path, "-D", self.listed.data_dir]))

    @property
    def is_start_disabled(self) -> bool:
        """Whether this module has disabled the server."""
        return read_text(self.start_conf_path) == DISABLED

    def run_systemctl(self, verb: str) -> None:
        """Start or stop the server's systemd unit."""
        systemctl = self._module.get_bin_path("systemctl", required=True)
        self._run_command([systemctl, "daemon-reload"])
        self._run_command([systemctl, verb, f"postgresql@{self._version}-{self._name}.service"])


def write_as_postgres(path: str, text: str, mode: int) -> None:
    """Write a file owned by postgres, unless it already has this content."""
    if read_text(path) != text:
        user = pwd.getpwnam(USER)
        with run_as_directory_owner(os.path.dirname(path)):
            replace_file(path, text, mode=mode, uid=user.pw_uid, gid=user.pw_gid)


def inspect_server(standalone: StandaloneServer) -> tuple[StandaloneServerState, dict[str, str]]:
    """Return the server state and the settings in its configuration files."""
    # An aggregate over no rows is null, for which the state has defaults.
    data = {key: value for key, value in json.loads(standalone.query(QUERY)).items() if value is not None}
    counts = {name: int(standalone.query(UNLOGGED, name)) for name in data.pop("databases")}
    declared, version = data.pop("declared", {}), str(data.pop("version"))
    unlogged = {name: count for name, count in counts.items() if count}
    return StandaloneServerState(version, unlogged=unlogged, **data), declared


def check_adoptable(module: AnsibleModule, standalone: StandaloneServer) -> dict[str, Any]:
    """Raise OperationError if the server cannot be adopted."""
    if standalone.is_start_disabled and not standalone.listed.is_running_primary:
        state, position = standalone.read_control_data()
        if state not in STOPPED_STATES:
            raise OperationError(
                f"The server was stopped for adoption, but its data directory is in state '{state}', not 'shut down'"
            )
        return {"changed": False, "position": position}
    if not standalone.listed.is_running_primary:
        raise OperationError(
            f"The server is in state '{standalone.listed.status}', but must be 'online'. Start the server"
        )
    server, declared = inspect_server(standalone)
    desired = module.params["target"]
    target = TargetCluster(
        desired["version"], {name: str(value) for name, value in desired["settings"].items()}, desired["glibc"]
    )
    found = find_adoption_problems(server, target, module.params["accept"], module.params["certificate"])
    if found:
        raise OperationError(". ".join(found))
    return {"changed": False, "settings": declared}


def allow_replication(module: AnsibleModule, standalone: StandaloneServer) -> dict[str, Any]:
    """Allow replication connections from the cluster hosts."""
    if standalone.is_start_disabled and not standalone.listed.is_running_primary:
        return {"changed": False}
    server, _declared = inspect_server(standalone)
    lines = [f"hostssl replication replicator {network} scram-sha-256" for network in module.params["followers"]]
    certificate = module.params["certificate"]
    drop_in = (
        f"# Written by Ansible ({MANAGED_MARKER}): what the cluster that takes this server over needs to follow it.\n"
        f"ssl_cert_file = '{certificate}'\nssl_key_file = '{certificate}'\nwal_keep_size = 1GB\n"
    )
    hba_file = server.settings["hba_file"]
    requested = replace_managed_hba_block(read_text(hba_file), lines)
    drop_in_file = os.path.join(standalone.directory, "conf.d", "holdfast-adopt.conf")
    changed = server.replicator is None or read_text(hba_file) != requested or read_text(drop_in_file) != drop_in
    if changed and not module.check_mode:
        # Send a verifier, because statement logging would expose a plaintext password.
        password = generate_verifier(module.params["password"])
        verb = "CREATE" if server.replicator is None else "ALTER"
        standalone.query(
            f"BEGIN; {verb} ROLE replicator LOGIN REPLICATION PASSWORD '{password}';"
            f" COMMENT ON ROLE replicator IS '{MANAGED_MARKER}'; COMMIT;"
        )
        write_as_postgres(drop_in_file, drop_in, 0o644)
        write_as_postgres(hba_file, requested, 0o640)
        bad = standalone.query("SELECT count(*) FROM pg_hba_file_rules WHERE error IS NOT NULL")
        if bad != "0":
            raise OperationError(f"{hba_file} contains invalid lines. See pg_hba_file_rules for details")
        standalone.query("SELECT pg_reload_conf()")
    return {"changed": changed}


def stop_server(module: AnsibleModule, standalone: StandaloneServer) -> dict[str, Any]:
    """Stop and disable the server. Shutdown waits until connected replicas have received all WAL."""
    changed = standalone.listed.is_running_primary or not standalone.is_start_disabled
    if module.check_mode:
        return {"changed": changed}
    if standalone.listed.is_running_primary:
        standalone.query("CHECKPOINT")
    if changed:
        # Disable the server first, so that a reboot cannot restart it.
        write_as_postgres(standalone.start_conf_path, DISABLED, 0o644)
    if standalone.listed.is_running_primary:
        standalone.run_systemctl("stop")
    state, position = standalone.read_control_data()
    if state not in STOPPED_STATES:
        raise OperationError(f"The server did not shut down cleanly. Its data directory is in state '{state}'")
    return {"changed": changed, "position": position}


def start_server(module: AnsibleModule, standalone: StandaloneServer) -> dict[str, Any]:
    """Re-enable and start the server."""
    changed = standalone.is_start_disabled or not standalone.listed.is_running_primary
    if changed and not module.check_mode:
        write_as_postgres(standalone.start_conf_path, "auto\n", 0o644)
        standalone.run_systemctl("start")
    return {"changed": changed}


ACTIONS = {
    "inspected": lambda _module, _standalone: {"changed": False},
    "checked": check_adoptable,
    "followable": allow_replication,
    "stopped": stop_server,
    "started": start_server,
}


def apply_server_state(module: AnsibleModule) -> dict[str, Any]:
    """Apply the requested state and return the module result. Raises OperationError."""
    standalone = StandaloneServer(module)
    before = standalone.listed.status
    result = ACTIONS[module.params["state"]](module, standalone)
    standalone.listed = standalone.find_debian_cluster()
    return {
        "status": standalone.listed.status,
        "port": standalone.listed.port,
        "adopted": standalone.is_start_disabled,
        "position": "",
        "diff": {"before": f"{before}\n", "after": f"{standalone.listed.status}\n"},
        **result,
    }


def main() -> None:
    """Run the module."""
    argument_spec = {
        "state": {"type": "str", "choices": list(ACTIONS), "required": True},
        "version": {"type": "str", "required": True},
        "name": {"type": "str", "default": "main"},
        "target": {
            "type": "dict",
            "options": {
                "version": {"type": "str", "required": True},
                "settings": {"type": "dict", "default": {}},
                "glibc": {"type": "str", "default": ""},
            },
        },
        "accept": {"type": "list", "elements": "str", "choices": list(ACCEPTABLE_PROBLEMS), "default": []},
        "followers": {"type": "list", "elements": "str", "default": []},
        "password": {"type": "str", "no_log": True},
        "certificate": {"type": "path", "required": True},
    }
    failure = "The standalone PostgreSQL server {params[version]}/{params[name]} cannot be adopted. {error}."
    required_if = [("state", "checked", ["target"]), ("state", "followable", ["followers", "password"])]
    run_module(apply_server_state, argument_spec, {OperationError: failure}, required_if=required_if)


if __name__ == "__main__":
    main()
