#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Add and remove Patroni's permanent logical slots."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _patroni_slots
short_description: Add and remove Patroni's permanent logical slots
author: The holdfast.persistence authors (@holdfast)
description:
  - When a slot is added, Patroni normally copies it to all replicas and restarts them simultaneously. To avoid this, the module copies the
    slot in advance and restarts one replica at a time.
  - The slots must be listed in Patroni's C(ignore_slots) setting.
extends_documentation_fragment:
  - holdfast.persistence.patroni
options:
  step:
    description:
      - V(create) creates new slots on the primary and drops the slots marked as absent.
      - V(copy) copies the new slots to a replica and restarts it. If the replica is not eligible for promotion, the slots are dropped from
        it instead.
      - V(publish) adds the primary's slots to Patroni's configuration.
    type: str
    choices: [create, copy, publish]
    required: true
  slots:
    description: Logical slots to manage, each with C(name), C(database), C(plugin) and C(state).
    type: list
    elements: dict
    required: true
  member:
    description: The name of this member.
    type: str
    required: true
  excluded:
    description: Members excluded from this run. Slots can be added or removed only if no members are excluded.
    type: list
    elements: str
    default: []
  recovered:
    description: Whether the cluster was restored from a backup or replicated from another site. If true, C(check.yml) reports
      the slots added by this run as recreated.
    type: bool
    default: false
  port:
    description: PostgreSQL port.
    type: int
    default: 5432
  wait:
    description: Maximum number of seconds to wait for a slot to be created or a replica to restart.
    type: int
    default: 120
"""

EXAMPLES = r"""
# Private module.
"""

import base64
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule
from ansible.module_utils.common.yaml import yaml_load

from ..module_utils.errors import OperationError
from ..module_utils.host.process import run_to_completion
from ..module_utils.patroni import preconditions
from ..module_utils.patroni.cluster import parse_cluster
from ..module_utils.patroni.config import get_logical_slots
from ..module_utils.patroni.connection import build_argument_spec, create_client
from ..module_utils.patroni.member_progress import poll_while_working, post_and_detach
from ..module_utils.patroni.rest import PatroniError
from ..module_utils.postgresql import logical_slots as slots
from ..module_utils.postgresql import requirements
from ..module_utils.postgresql.client import SqlClient, SqlError

# PostgreSQL reads slots only when it starts, and then deletes an incomplete NAME.tmp.
INSTALL = 'mkdir -p "$1.tmp"; base64 -d > "$1.tmp/state"; sync "$1.tmp/state" "$1.tmp"; rm -rf "$1"; mv "$1.tmp" "$1"'
STREAMING = "SELECT 1 FROM pg_stat_replication WHERE application_name = %s AND state = 'streaming'"


def run_script_as_postgres(script, path, data=None):
    """Run a script on a path in the data directory, which root must not write to. Raises OSError."""
    done = run_to_completion(["sh", "-ec", script, "sh", str(path)], data, user="postgres", umask=0o077, cwd="/")
    if done.returncode:
        raise OSError(done.stderr.strip())


class SlotManager:
    """Slot operations on one member. Methods raise OperationError, PatroniError and OSError."""

    def __init__(self, module):
        self._module, self._params, self.changes = module, module.params, []
        self._client = create_client(module.params)
        self._cluster = parse_cluster(self._client.get("/cluster"))
        self._own = self._cluster.find_member(self._params["member"])
        if not (self._own and self._cluster.leader):
            raise OperationError("The Patroni cluster has no leader or does not include this member", "Run status.yml.")
        self._managed = get_logical_slots(self._client.get("/config"))
        self._desired = {
            one["name"]: {"database": one["database"], "plugin": one["plugin"]}
            for one in self._params["slots"]
            if one["state"] == "present"
        }
        self._absent = [one["name"] for one in self._params["slots"] if one["state"] == "absent"]
        self.new_slots = [name for name in self._desired if name not in self._managed and not self._cluster.is_standby]
        self._server = SqlClient(port=self._params["port"])
        with self._server.connect() as local:
            self._found, self._data = slots.read_slots(local), slots.query_data_directory_path(local)
            self._logical = local.fetch_value("SHOW wal_level") == "logical"

    def _record_change(self, description):
        """Record a change, and return whether to make it."""
        self.changes.append(description)
        return not self._module.check_mode

    def create_on_primary(self):
        """Create the new slots on the primary, and remove the absent ones from Patroni's configuration."""
        if self._params["excluded"] and (self.new_slots or self._managed.keys() & self._absent):
            excluded = ", ".join(self._params["excluded"])
            raise OperationError(
                f"Cannot add or remove a slot because this run excludes {excluded}", "Run site.yml without --limit."
            )
        if self._own.role != "leader":
            return
        for name, desired in self._desired.items():
            if (found := self._found.get(name, desired)) != desired:
                raise OperationError(
                    f"Slot {name} uses database {found['database']} and plugin {found['plugin']}, which cannot be changed",
                    "Use the slot's current database and plugin, or choose another slot name.",
                )
        if self.new_slots and not self._logical:
            self._module.warn(
                f"PostgreSQL must be restarted with wal_level=logical to create the slots {', '.join(self.new_slots)}."
                " Run update.yml, then rerun site.yml."
            )
            return
        for name in self.new_slots:
            if name not in self._found and self._record_change(f"create the slot {name}"):
                with self._server.connect(self._desired[name]["database"]) as local:
                    # Creating a slot waits for all open write transactions.
                    local.query(f"SET statement_timeout = '{self._params['wait']}s'")
                    local.query(
                        "SELECT pg_create_logical_replication_slot(%s, %s)", name, self._desired[name]["plugin"]
                    )
            if not (self._module.check_mode or self._params["recovered"]):
                run_script_as_postgres('[ -e "$1" ] || touch "$1"', slots.get_slot_marker_path(self._data, name))
        for name in self._absent:
            if name in self._managed and self._record_change(f"remove the slot {name} from Patroni"):
                self._client.patch("/config", {"slots": {name: None}})

    def copy_to_replica(self):
        """Drop unwanted slots from this member, and copy new slots to it if it is a replica."""
        promotable = self._own.is_promotable and not self._cluster.is_standby
        # Patroni would not advance them here, so they would retain WAL.
        for name in [*self._absent, *([] if promotable or self._own.role == "leader" else self._desired)]:
            if name in self._found and self._record_change(f"drop the slot {name}"):
                with self._server.connect() as local:
                    for action in ("pg_terminate_backend(active_pid, 5000)", "pg_drop_replication_slot(slot_name)"):
                        local.query(f"SELECT {action} FROM pg_replication_slots WHERE slot_name = %s", name)
            if name in self._absent and not self._module.check_mode:
                run_script_as_postgres('rm -f "$1"', slots.get_slot_marker_path(self._data, name))
        missing = [name for name in self.new_slots if name not in self._found]
        if missing and promotable and not self._own.is_leader:
            leader = self._cluster.leader
            config = yaml_load(Path(self._params["config_file"]).read_text(encoding="utf-8"))
            login = config["postgresql"]["authentication"]["rewind"]
            client = SqlClient(leader.host, leader.port, login.pop("username"), login.pop("password", None), login)
            with client.connect() as primary:
                self._copy_from_primary(primary, missing)

    def _copy_from_primary(self, primary, missing):
        names = [name for name in missing if name in slots.read_slots(primary)]
        if not names or not self._record_change(f"restart PostgreSQL to load slots {', '.join(names)}"):
            return
        if not self._logical:
            raise OperationError(
                "PostgreSQL must first be restarted with wal_level=logical", "Run update.yml, then rerun site.yml."
            )
        self._require_safe_restart()
        # A failure on one host does not keep Ansible from running the task on the next.
        for replica in self._cluster.replicas:
            self._wait_until_streaming(primary, replica)
        for name in names:
            (row,) = primary.query("SELECT pg_read_binary_file(%s) AS state", f"pg_replslot/{name}/state")
            run_script_as_postgres(INSTALL, self._data / "pg_replslot" / name, base64.b64encode(row["state"]).decode())
        post_and_detach(self._client, "/restart", {}, self._params["wait"])
        self._wait_until_streaming(primary, self._own)

    def _require_safe_restart(self):
        options = {name: option["default"] for name, option in requirements.ARGUMENTS.items()}
        options |= {"config_file": self._params["config_file"], "login_port": self._params["port"]}
        findings, name = list(preconditions.check_paused_or_scheduled(self._cluster)), self._own.name
        members = {name: requirements.check_host_requirements(options)}
        if problems := preconditions.list_blocking_violations("restart", findings, self._cluster, members):
            raise OperationError(f"Cannot restart {name} to add a slot: {'. '.join(problems)}", "Then rerun site.yml")

    def _wait_until_streaming(self, primary, replica):
        """Wait until a replica is streaming again, so that the next restart does not block commits."""
        quorum = replica.role == "quorum_standby"
        sql = STREAMING + (" AND sync_state = 'quorum'" if quorum else "")
        # PostgreSQL has no function that waits for a replica.
        for _attempt in poll_while_working(self._client, self._params["wait"], 0.5):
            if replica.tags.get("replicatefrom") or primary.query(sql, replica.name):
                return
        raise OperationError(
            f"{replica.name} is not streaming, so the remaining replicas will not be restarted",
            "Repair that replica, then rerun site.yml.",
        )

    def add_to_patroni_config(self):
        """Add the new slots to Patroni's configuration."""
        ready = {name: {"type": "logical", **self._desired[name]} for name in self.new_slots if name in self._found}
        if ready and self._own.is_leader and self._record_change(f"add the slots {', '.join(ready)} to Patroni"):
            self._client.patch("/config", {"slots": ready})


STEPS = {
    "create": SlotManager.create_on_primary,
    "copy": SlotManager.copy_to_replica,
    "publish": SlotManager.add_to_patroni_config,
}


def main():
    """Run the module."""
    module = AnsibleModule(
        argument_spec=build_argument_spec(
            step={"type": "str", "choices": list(STEPS), "required": True},
            slots={"type": "list", "elements": "dict", "required": True},
            member={"type": "str", "required": True},
            excluded={"type": "list", "elements": "str", "default": []},
            recovered={"type": "bool", "default": False},
            port={"type": "int", "default": 5432},
            wait={"type": "int", "default": 120},
        ),
        supports_check_mode=True,
    )
    try:
        member = SlotManager(module)
        STEPS[module.params["step"]](member)
    except SqlError as error:
        module.fail_json(
            msg=f"patroni_logical_slots: {error.reason}. "
            "Check that the output plugin is installed and that no open transaction is blocking slot creation."
        )
    except (OperationError, PatroniError, OSError) as error:
        module.fail_json(msg=f"patroni_logical_slots: {error}")
    module.exit_json(changed=bool(member.changes), new=member.new_slots, diff={"prepared": "\n".join(member.changes)})


if __name__ == "__main__":
    main()
