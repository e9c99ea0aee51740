#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Configure the Valkey instances on a host, applying changes at runtime where possible.

`restart_needed` lists the ports of the instances that need a restart.
`intact` is true if every instance has a usable nodes.conf or, in replication mode, has been started before. An instance's `restart`
lists the settings that need a restart, and includes `program` if the server binary has been replaced.
"""

from __future__ import annotations

DOCUMENTATION = r"""
module: _valkey_config
short_description: Configure the Valkey instances on a host without restarting them
author: The holdfast.persistence authors (@holdfast)
description:
  - Writes the configuration files and the ACL file, and applies them to the running servers over their Unix sockets.
  - Settings are compared with the running server and applied there first, so a value that it rejects is never written to a file.
options:
  instances:
    description: All instances on this host.
    type: list
    elements: dict
    required: true
    suboptions:
      port:
        description: Client port, also used to name the systemd unit, files and data directory. The cluster bus uses this port plus 10000.
        type: int
        required: true
      maxmemory:
        description:
          - Maximum dataset size, such as V(2gb), V(512mb) or a number of bytes. Defaults to this instance's share of the memory allocated
            by O(memory_fraction).
        type: str
      settings:
        description: Instance-specific settings, which override O(settings).
        type: dict
        default: {}
      weight:
        description: Ignored by this module. M(holdfast.persistence.valkey_cluster) uses it to distribute slots.
        type: float
      role:
        description: Ignored by this module. M(holdfast.persistence.valkey_cluster) uses it as the preferred role.
        type: str
        choices: [primary, replica]
      slots:
        description: Ignored by this module. M(holdfast.persistence.valkey_cluster) pins these slots to the instance.
        type: str
      state:
        description: Ignored by this module. M(holdfast.persistence.valkey_cluster) removes the instance from the cluster if this is set to
          V(absent).
        type: str
        choices: [present, absent]
  config:
    description:
      - Configuration text shared by all instances.
      - C({port}) and C({bus_port}) are replaced with the instance's ports in all settings.
      - C({since 9.0:TEXT}) expands to C(TEXT) if the instance runs that version or later, and is removed otherwise.
    type: str
    required: true
  settings:
    description: Additional settings, which override O(config). Booleans are converted to C(yes) and C(no).
    type: dict
    default: {}
  acl:
    description:
      - Content of the ACL file. Use password hashes rather than plaintext passwords.
      - Supports the same C({since 9.0:TEXT}) version conditions as O(config). All instances share the ACL file, so conditions are
        evaluated against the oldest running version.
      - The file path is taken from the C(aclfile) directive in O(config).
    type: str
    required: true
  password:
    description: Password for the C(admin) user.
    type: str
    required: true
  previous_passwords:
    description: Previous passwords for the C(admin) user, tried if the server does not accept O(password) yet.
    type: list
    elements: str
    default: []
  replication_password:
    description: Password for the C(replication) user, as which replicas log in to their primary.
    type: str
    required: true
  version:
    description:
      - Version to assume if Valkey is neither running nor installed, for example in check mode on a new host.
      - The module normally reads the version from the running server. If the server is stopped, it checks the C(valkey-server) binary.
    type: str
    default: ""
  memory_fraction:
    description: Fraction of the host's memory available for data across all instances.
    type: float
    default: 0.6
  config_dir:
    description: Directory for the C(valkey-PORT.conf) configuration files.
    type: path
    default: /etc/valkey
  run_dir:
    description: Directory used to track which ACL and TLS files each server has loaded. The directory is cleared at boot.
    type: path
    default: /run/holdfast/valkey
  owner:
    description: User that the servers run as.
    type: str
    default: valkey
  group:
    description: Group that the servers run as.
    type: str
    default: valkey
"""

EXAMPLES = r"""
# Private module.
"""

import grp
import os
import pwd
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.host.files.content import read_text, replace_file
from ..module_utils.module_runner import run_module
from ..module_utils.valkey.host import config_planner, identity
from ..module_utils.valkey.host.config_planner import ConfigStep, InstanceState, RunningServerState
from ..module_utils.valkey.host.live_server import LiveServer, hash_content
from ..module_utils.valkey.host.startup_files import MEMBER_MARKER
from ..module_utils.valkey.topology import parse_keyspace


def read_total_memory() -> int:
    """Return the host's total memory in bytes, capped by any cgroup limit."""
    with open("/proc/meminfo", encoding="ascii") as stream:
        total = int(next(line for line in stream if line.startswith("MemTotal:")).split()[1]) * 1024
    for path in ("/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"):
        limit = read_text(path).strip()
        if limit.isdigit():
            total = min(total, int(limit))
    return total


def detect_installed_version(module: AnsibleModule) -> str:
    """Return the installed valkey-server version, or an empty string if it is not installed."""
    program = module.get_bin_path("valkey-server")
    if program is None:
        return ""
    _code, output, _errors = module.run_command([program, "--version"], check_rc=True)
    match = re.search(r" v=(\S+)", output)
    return match[1] if match else ""


class ValkeyInstance:
    """A local instance with its desired state, server connection and applied changes.

    params: the module parameters. installed: the installed Valkey version. Raises OperationError.
    """

    def __init__(self, params: Mapping[str, Any], template: config_planner.InstanceTemplate, installed: str) -> None:
        self.desired = template.render(installed)
        socket, passwords = self.desired.settings["unixsocket"], [params["password"], *params["previous_passwords"]]
        try:
            self._server: LiveServer | None = LiveServer(template.port, socket, params["run_dir"], "admin", passwords)
            self.desired = template.render(self._server.version)
        except ConnectionRefusedError:
            self._server = None
        self.version = self._server.version if self._server else ""
        self.change = config_planner.RuntimeChange()
        self.live: dict[str, str] = {}
        self.restart: list[str] = []
        self._loaded: list[str] = []
        self._digests: dict[str, str] = {}

    @property
    def reloaded_files(self) -> list[str]:
        """Files that were reloaded, or would be in check mode."""
        return [*self._loaded, *self.change.stale]

    def inspect_and_plan(self, acl: str, check_mode: bool) -> InstanceState:
        """Return the actual state and plan the changes. acl is the desired ACL file content. Raises OperationError."""
        actual = InstanceState(
            read_text(self.desired.path),
            os.path.isdir(self.desired.settings["dir"]),
            self._query_runtime_state(acl, check_mode),
        )
        self.change = config_planner.plan_runtime_change(self.desired, actual)
        self.live, self.restart = dict(self.change.live), list(self.change.restart)
        return actual

    def _query_runtime_state(self, acl: str, check_mode: bool) -> RunningServerState | None:
        if self._server is None:
            return None
        server, stale = self._server, []
        for path in self.desired.tls_files:
            if os.path.exists(path):
                with open(path, "rb") as stream:
                    content = stream.read()
                self._digests[path] = hash_content(content)
                stale += [] if server.has_loaded_file(path, content) else [path]
        # A restarted server has no recorded state, so ACL drift can only be detected by reloading the file.
        unchanged = server.recorded.acl == server.hash_active_acl() if server.recorded.acl else check_mode
        return RunningServerState(
            version=server.version,
            live=server.query_settings(self.desired.settings),
            removed=tuple(server.recorded.removed),
            is_binary_replaced=server.outdated,
            stale=tuple(stale),
            acl_loaded=server.has_loaded_file(self.desired.settings["aclfile"], acl) and unchanged,
            used_databases=tuple(sorted(parse_keyspace(server.info))),
            info=server.info,
        )

    def simulate_step(self, step: ConfigStep) -> None:
        """Record the file that a step would reload, for check mode."""
        if step.action == config_planner.LOAD_ACL:
            self._loaded.append(step.path)

    def apply_step(self, step: ConfigStep) -> None:
        """Apply a step to the running server. Raises OperationError."""
        server = self._server
        if server is None:
            return
        if step.action == config_planner.LOAD_ACL:
            self._loaded += [step.path] if server.load_acl(step.text) else []
        elif step.action == config_planner.RECORD_ACL:
            server.recorded.files[step.path], server.recorded.acl = hash_content(step.text), server.hash_active_acl()
        elif step.action == config_planner.RECORD_REMOVED:
            server.recorded.removed = list(step.names)
            server.save_config_record()
        elif step.action == config_planner.SET:
            self._apply_settings(server, step.settings)
        elif step.action == config_planner.RECORD_LOADED:
            server.recorded.files.update(self._digests)
            server.save_config_record()

    def _apply_settings(self, server: LiveServer, settings: Mapping[str, str]) -> None:
        """Apply the settings that can be changed at runtime, and read them back to verify."""
        refused = server.apply_mutable_settings(settings)
        for name in refused:
            self.live.pop(name, None)
        self.restart = sorted({*self.restart, *refused})
        if self.live:
            config_planner.verify_applied_settings(
                self.desired, list(self.live), server.query_settings(self.desired.settings)
            )

    def to_dict(self) -> dict[str, Any]:
        """Return this instance's entry in the module result."""
        return {
            "port": self.desired.port,
            "running": self._server is not None,
            "maxmemory": self.desired.maxmemory,
            "live": sorted(self.live),
            "restart": self.restart,
            "loaded": self.reloaded_files,
        }

    def build_diff(self) -> dict[str, str]:
        """Return the diff of the runtime settings."""
        return config_planner.build_runtime_diff(self.desired, self.live, self.change.before, self.reloaded_files)

    def close(self) -> None:
        """Close the connection."""
        if self._server:
            self._server.close()


class ConfigWriter:
    """File and directory operations on this host."""

    def __init__(self, module: AnsibleModule) -> None:
        self._module = module

    def look_up_owner_ids(self) -> tuple[int, int]:
        """Return the UID and GID that the servers run as. Raises OperationError if the user or group does not exist."""
        params = self._module.params
        try:
            return pwd.getpwnam(params["owner"]).pw_uid, grp.getgrnam(params["group"]).gr_gid
        except KeyError as error:
            raise OperationError(
                f"The Valkey user or group does not exist ({error})", "Install valkey-server."
            ) from error

    def set_directory_owner(self, path: str) -> bool:
        """Set a data directory's ownership and mode, and return whether they changed. Honors check mode."""
        if not os.path.isdir(path):
            return False
        changed = self._module.set_owner_if_different(path, self._module.params["owner"], False)
        changed = self._module.set_group_if_different(path, self._module.params["group"], changed)
        return self._module.set_mode_if_different(path, 0o750, changed)

    def write_file(self, path: str, text: str) -> None:
        """Write a file that is owned by root and readable by the servers."""
        _uid, gid = self.look_up_owner_ids()
        replace_file(path, text, mode=0o640, uid=0, gid=gid)

    def apply_step(self, step: ConfigStep, instance: ValkeyInstance) -> None:
        """Apply a step. Raises OperationError."""
        if step.action == config_planner.DIRECTORY:
            os.mkdir(step.path, 0o750)
        elif step.action == config_planner.WRITE:
            self.write_file(step.path, step.text)
        else:
            try:
                instance.apply_step(step)
            except OperationError as error:
                if step.action != config_planner.LOAD_ACL:
                    raise
                if step.before and step.before != step.text:
                    self.write_file(step.path, step.before)
                remedy = "The previous ACL remains in effect. Fix the error in valkey_users."
                raise OperationError(f"valkey {step.port}: {error}", remedy) from error


def run(module: AnsibleModule) -> dict[str, Any]:
    """Configure the instances and return the module result. Raises OperationError, OSError."""
    params, writer = module.params, ConfigWriter(module)
    installed = detect_installed_version(module) or params["version"]
    requested = config_planner.build_instance_templates(
        params["instances"],
        params["config"],
        params["settings"],
        ("replication", params["replication_password"]),
        memory=read_total_memory(),
        fraction=params["memory_fraction"],
        directory=params["config_dir"],
        version=installed,
    )
    if not module.check_mode:
        writer.look_up_owner_ids()
    instances = {template.port: ValkeyInstance(params, template, installed) for template in requested}
    try:
        return reconcile_instances(module, writer, instances, installed)
    finally:
        for instance in instances.values():
            instance.close()


def has_node_identity(directory: str) -> bool:
    """Return whether an instance's nodes.conf exists and is usable, or in replication mode whether it has run before."""
    if Path(directory, MEMBER_MARKER).exists():
        return True
    path = Path(directory, "nodes.conf")
    return path.exists() and not identity.diagnose_nodes_file(path.read_text(encoding="utf-8", errors="replace"))


def reconcile_instances(
    module: AnsibleModule, writer: ConfigWriter, instances: dict[int, ValkeyInstance], installed: str
) -> dict[str, Any]:
    """Apply the pending steps and return the module result. Raises OperationError, OSError."""
    instance_list = list(instances.values())
    acl = config_planner.render_acl(
        module.params["acl"], [one.version for one in instance_list if one.version], installed
    )
    before = read_text(instance_list[0].desired.settings["aclfile"])
    actual = {port: instance.inspect_and_plan(acl, module.check_mode) for port, instance in instances.items()}
    changes = {port: instance.change for port, instance in instances.items()}
    steps = config_planner.plan_config_steps(
        [instance.desired for instance in instance_list], actual, changes, (before, acl)
    )
    owned = [writer.set_directory_owner(instance.desired.settings["dir"]) for instance in instance_list]
    for step in steps:
        if module.check_mode:
            instances[step.port].simulate_step(step)
        else:
            writer.apply_step(step, instances[step.port])
            owned += [writer.set_directory_owner(step.path)] if step.action == config_planner.DIRECTORY else []
    reported = [step for step in steps if step.action in (config_planner.DIRECTORY, config_planner.WRITE)]
    acted = [instance for instance in instance_list if instance.live or instance.reloaded_files]
    return {
        "changed": bool(any(owned) or reported or acted),
        "instances": [instance.to_dict() for instance in instance_list],
        "restart_needed": [instance.desired.port for instance in instance_list if instance.restart],
        "running": all(instance.version for instance in instance_list),
        "intact": all(has_node_identity(instance.desired.settings["dir"]) for instance in instance_list),
        "diff": [config_planner.build_file_diff(step) for step in reported]
        + [instance.build_diff() for instance in acted],
    }


def main() -> None:
    """Run the module."""
    instance_spec = {
        "port": {"type": "int", "required": True},
        "maxmemory": {"type": "str"},
        "settings": {"type": "dict", "default": {}},
        "weight": {"type": "float"},
        "role": {"type": "str", "choices": ["primary", "replica"]},
        "slots": {"type": "str"},
        "state": {"type": "str", "choices": ["present", "absent"]},
    }
    argument_spec = {
        "instances": {"type": "list", "elements": "dict", "required": True, "options": instance_spec},
        "config": {"type": "str", "required": True},
        "settings": {"type": "dict", "default": {}},
        "acl": {"type": "str", "required": True, "no_log": True},
        "password": {"type": "str", "required": True, "no_log": True},
        "previous_passwords": {"type": "list", "elements": "str", "default": [], "no_log": True},
        "replication_password": {"type": "str", "required": True, "no_log": True},
        "version": {"type": "str", "default": ""},
        "memory_fraction": {"type": "float", "default": 0.6},
        "config_dir": {"type": "path", "default": "/etc/valkey"},
        "run_dir": {"type": "path", "default": "/run/holdfast/valkey"},
        "owner": {"type": "str", "default": "valkey"},
        "group": {"type": "str", "default": "valkey"},
    }
    run_module(run, argument_spec, {OperationError: "{error}", OSError: "valkey_config: {error}"})


if __name__ == "__main__":
    main()
