#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Pause, resume and reconnect PgBouncer pools. Every pause has a time limit."""

from __future__ import annotations

DOCUMENTATION = r"""
module: pgbouncer_pool
short_description: Pause, resume and reconnect PgBouncer pools
version_added: 0.2.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - To pause a pool, PgBouncer waits for open transactions to finish, closes the server connections, and queues new queries. The pause is
    managed by a transient systemd unit, C(holdfast-pgbouncer-hold.service). The pools resume within O(hold) seconds, even if the unit is
    killed or the Ansible controller goes down.
  - If O(follow) is set, the systemd unit updates the local HAProxy as soon as another Patroni member becomes primary, and resumes the pools
    once HAProxy routes only to that member. Neither step requires the Ansible controller.
  - V(armed) starts the systemd unit without pausing the pools. The unit waits up to O(arm) seconds for another process to pause the pools,
    and is then responsible for resuming them. Use this with M(holdfast.persistence.patroni_switchover), which pauses all load balancers
    simultaneously.
  - Clients that use session pooling are disconnected once the transaction pools have drained. If they reconnect, they are queued.
  - If the pools do not drain within O(pause_timeout), the module cancels the pause and fails, listing the busy pools. It also fails if
    the pools are already paused.
  - Requires root privileges and the helper script installed by the C(pgbouncer) role. To query pool status, use
    M(holdfast.persistence.pgbouncer_info).
requirements:
  - psycopg2 or psycopg (3) on the host
options:
  state:
    description:
      - V(paused) and V(resumed) apply to all pools on the host.
      - V(reconnected) closes each server connection as it is released, without causing client errors. New connections use the current
        HAProxy route, settings and query plans. Session pools are skipped. The task reports a change whenever there are open connections.
    type: str
    choices: [paused, armed, resumed, reconnected]
    required: true
  database:
    description: With V(state=reconnected), the PostgreSQL database to reconnect, including all its aliases. Defaults to all databases.
    type: str
    default: ""
  wait:
    description: Maximum number of seconds to wait for the old connections to close when O(state=reconnected).
    type: float
    default: 30
  pause_timeout:
    description: Maximum number of seconds to wait for open transactions before canceling the pause.
    type: float
    default: 5
  hold:
    description: Maximum duration of the pause in seconds, after which the pools resume unconditionally.
    type: float
    default: 15
  resume_timeout:
    description: >-
      With V(state=resumed), the number of seconds to wait for the pools to resume automatically before forcing them to resume.
    type: float
    default: 0
  keep_manual_pause:
    description: With O(state=resumed), only end a pause that this module started. Pools that were paused manually remain paused.
    type: bool
    default: false
    version_added: 0.3.0
  renew:
    description:
      - With V(state=resumed), refresh the server parameters cached by paused pools, such as the server version.
      - With V(state=reconnected), refresh the cached parameters for all pools in all databases. Clients that use session
        pooling are disconnected.
      - PgBouncer caches server parameters when a pool first connects, and reports those values to new clients until the cache is refreshed.
    type: bool
    default: false
    version_added: 0.2.0
  arm:
    description: Maximum number of seconds to wait for a pause request when O(state=armed).
    type: float
    default: 30
  follow:
    description: Settings for resuming the pools as soon as a new primary is available.
    type: dict
    suboptions:
      leader:
        description: Name of the current leader.
        type: str
        required: true
      candidate:
        description: Name of the expected new leader. An empty value matches any member other than O(follow.leader).
        type: str
        default: ""
      members:
        description: Mapping of all member names to REST API URLs, such as V(https://192.0.2.11:8008).
        type: dict
        required: true
      ca_cert:
        description: Path to the CA certificate used to verify the members' certificates.
        type: path
        required: true
      client_cert:
        description: Path to a PEM file containing the client certificate and private key.
        type: path
        required: true
      backend:
        description: HAProxy backend for read-write connections. Its server names must match the member names.
        type: str
        default: read_write_members
      haproxy_socket:
        description: Path to HAProxy's runtime API socket.
        type: path
        default: /run/haproxy/admin.sock
  socket:
    description: Path to PgBouncer's Unix socket. If the C(pgbouncer) role runs several processes, the module acts on all of them.
    type: path
    default: /run/postgresql/.s.PGSQL.6432
  user:
    description: System user that PgBouncer runs as. Defaults to the owner of O(socket).
    type: str
    default: ""
  timeout:
    description: Timeout for each console command, in seconds.
    type: float
    default: 5
attributes:
  check_mode:
    description: Reports whether a change would be made.
    support: full
  diff_mode:
    description: Shows the pool state before and after the change.
    support: full
"""

EXAMPLES = r"""
- name: Pause the pools until a new primary replaces node1 (at most 15 seconds)
  holdfast.persistence.pgbouncer_pool:
    state: paused
    follow:
      leader: node1
      members: {node1: "https://192.0.2.11:8008", node2: "https://192.0.2.12:8008"}
      ca_cert: /etc/ssl/holdfast/ca.crt
      client_cert: /etc/ssl/holdfast/haproxy.pem
  become: true

- name: Recycle a database's server connections after a migration
  holdfast.persistence.pgbouncer_pool:
    state: reconnected
    database: orderdb
  become: true

- name: Resume the pools
  holdfast.persistence.pgbouncer_pool:
    state: resumed
  become: true
  register: pools
"""

RETURN = r"""
renewed:
  description: With V(state=reconnected), the PgBouncer databases that were reconnected. In check mode, the databases that would be
    reconnected.
  type: list
  elements: str
  returned: success
  sample: [orderdb, orderdb_ro]
pending:
  description: >-
    Databases with server connections that were not recycled within O(wait) seconds. These connections close when their transactions finish.
  type: list
  elements: str
  returned: success
  sample: [orderdb_session]
known:
  description: Whether O(database) exists in this PgBouncer instance. Always V(true) if O(database) is empty.
  type: bool
  returned: success
  sample: true
before:
  description: Initial state of the pools, either V(paused) or V(active).
  type: str
  returned: success
  sample: active
after:
  description: Resulting state of the pools, either V(paused) or V(active). In check mode, this is the predicted state.
  type: str
  returned: success
  sample: paused
pause:
  description: Details of the current pause. With V(state=resumed), details of the most recent pause. Empty if there has been no pause since
    boot.
  type: dict
  returned: success
  sample: {state: resumed, pause_took: 0.02, seconds: 1.9, reason: new primary, run: 3f8a1f5d6b0c4e7a9d2e8c1b7a6f5e4d}
  contains:
    state:
      description: State of the pause. One of V(armed), V(paused), V(resumed) or V(refused) (the pause failed).
      type: str
    pause_took:
      description: Time taken to drain open transactions, in seconds.
      type: float
    seconds:
      description: Total duration of the pause in seconds.
      type: float
    reason:
      description: Reason for resuming. One of V(new primary), V(requested), V(timeout) or V(not paused).
      type: str
    run:
      description: Unique ID of the pause.
      type: str
"""

import json
import os
import uuid
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.host.agents.layout import build_start_command, get_install_path
from ..module_utils.host.files.content import create_directories, read_text
from ..module_utils.host.polling import Deadline
from ..module_utils.module_runner import run_module
from ..module_utils.pgbouncer.auto_resume import CONFIG_PATH, DIRECTORY, PAUSE_MARKER, REPORT_PATH
from ..module_utils.pgbouncer.local_console import connect_console, is_paused, list_draining_processes
from ..module_utils.pgbouncer.pause import quote_database
from ..module_utils.pgbouncer.reconnect import is_known_database, reconnect_between_logins, select_pools_to_reconnect
from ..module_utils.postgresql.client import QueryTimeoutError

UNIT = "holdfast-pgbouncer-hold.service"
PROGRAM = "pgbouncer-hold"
# Grace period after the hold's own timeouts before systemd stops the unit.
GRACE_SECONDS = 5
POLL_SECONDS = 0.1


def is_pool_paused(params: dict[str, Any]) -> bool:
    """Return whether the pools are known to be paused. Raises OperationError."""
    with connect_console(params["socket"], params["user"], params["timeout"]) as console:
        return bool(is_paused(console))


def run_console_command(params: dict[str, Any], statement: str) -> None:
    """Run a command on the console. Raises OperationError."""
    with connect_console(params["socket"], params["user"], params["timeout"]) as console:
        console.query(statement)


def read_pause_report() -> dict[str, Any]:
    """Return the latest hold report, or an empty dict if there is none."""
    return dict(json.loads(read_text(REPORT_PATH) or "{}"))


def is_pause_unit_running(module: AnsibleModule) -> bool:
    """Return whether the hold unit is running."""
    _code, out, _errors = module.run_command([module.get_bin_path("systemctl", required=True), "is-active", UNIT])
    return out.strip() in ("active", "activating", "deactivating")


def build_pause_unit_config(params: dict[str, Any], run: str) -> dict[str, Any]:
    """Build the configuration for the hold unit."""
    # Without a leader, the unit does not watch for a new primary.
    follow = params["follow"] or {"leader": ""}
    arm = params["arm"] if params["state"] == "armed" else 0
    return {
        **follow,
        **{key: params[key] for key in ("socket", "user", "pause_timeout", "hold")},
        "arm": arm,
        "run": run,
    }


def start_pause_unit(module: AnsibleModule) -> dict[str, Any]:
    """Start the hold unit and return its report."""
    params = module.params
    if not os.path.exists(get_install_path(PROGRAM)):
        module.fail_json(
            msg=f"{get_install_path(PROGRAM)} is missing. Run playbooks/site.yml --tags pgbouncer first. Nothing was changed."
        )
    create_directories(DIRECTORY)
    run = uuid.uuid4().hex
    with open(os.open(CONFIG_PATH, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w", encoding="utf-8") as stream:
        json.dump(build_pause_unit_config(params, run), stream)
    limit = params["pause_timeout"] + params["hold"] + params["arm"] + GRACE_SECONDS
    code, out, errors = module.run_command(
        [
            module.get_bin_path("systemd-run", required=True),
            f"--unit={UNIT}",
            "--collect",
            "--quiet",
            "--service-type=notify",
            "--description=Pause the PgBouncer pools during a switchover",
            f"--property=RuntimeMaxSec={limit:g}",
            # Avoid starting Python unnecessarily, because it would compete for CPU with the reconnecting pools.
            f"--property=ExecStopPost=/bin/sh -c '[ ! -e {PAUSE_MARKER} ] || exec {' '.join(build_start_command(PROGRAM))} --release'",
            *build_start_command(PROGRAM),
        ]
    )
    found = read_pause_report()
    if code != 0 or found.get("run") != run:
        reason = found["reason"] if found.get("run") == run else f"{out}{errors}".strip()
        module.fail_json(
            msg=f"The pools were not paused and are still serving clients: {reason}. End the open transactions or increase pause_timeout, "
            f"then retry. See journalctl -u {UNIT} for details."
        )
    return found


def resume_pools(module: AnsibleModule, before: bool, is_held: bool) -> None:
    """Stop the hold unit and resume the pools, even if they were paused manually. Raises OperationError."""
    if module.params["renew"] and is_pool_paused(module.params):
        # Paused pools have no server connections for this to interrupt (findings/pgbouncer_tells_what_the_server_was.sh).
        run_console_command(module.params, "RECONNECT")
    deadline = Deadline(module.params["resume_timeout"])
    while is_held and deadline.wait_to_retry(POLL_SECONDS):
        is_held = is_pause_unit_running(module)
    if is_held:
        code, out, errors = module.run_command([module.get_bin_path("systemctl", required=True), "stop", UNIT])
        # The unit may have exited in the meantime, so fail only if the pools are still paused.
        if code != 0 and is_pool_paused(module.params):
            module.fail_json(msg=f"Cannot stop {UNIT}: {out}{errors}".strip())
    if (before or is_held) and is_pool_paused(module.params):
        run_console_command(module.params, "RESUME")


def recycle_server_connections(params: dict[str, Any], act: bool) -> dict[str, Any]:
    """Replace server connections and return the related result fields. Raises OperationError."""
    with connect_console(params["socket"], params["user"], params["timeout"]) as console:
        databases = console.query("SHOW DATABASES")
        names = select_pools_to_reconnect(databases, console.query("SHOW POOLS"), params["database"])
        if act:
            reconnect_between_logins(console.query, [""] if params["renew"] else names)
    return {
        "renewed": names,
        "pending": wait_for_connections_closed(params, names) if act else [],
        "known": not params["database"] or is_known_database(databases, params["database"]),
    }


def wait_for_connections_closed(params: dict[str, Any], names: list[str]) -> list[str]:
    """Wait for the old connections to close, and return the databases still pending at the timeout. Raises OperationError."""
    deadline = Deadline(params["wait"])
    for place, name in enumerate(names):
        with connect_console(params["socket"], params["user"], params["timeout"]) as console:
            console.set_timeout(max(POLL_SECONDS, deadline.remaining))
            try:
                console.query(f"WAIT_CLOSE {quote_database(name)}")
            except QueryTimeoutError:
                return names[place:]
    return []


def apply_pool_state(module: AnsibleModule) -> dict[str, Any]:
    """Apply the desired state and return the module result. Raises OperationError."""
    desired, act = module.params["state"], not module.check_mode
    before, is_held = is_pool_paused(module.params), is_pause_unit_running(module)
    found: dict[str, Any] = {}
    reported: dict[str, Any] = {"renewed": [], "pending": [], "known": True}
    after = before
    if desired == "reconnected":
        reported = recycle_server_connections(module.params, act)
        changed = bool(reported["renewed"]) or module.params["renew"]
    elif desired == "resumed" and module.params["keep_manual_pause"] and not is_held:
        changed = False
    elif desired == "resumed":
        changed, after = before or is_held, False
        if act:
            resume_pools(module, before, is_held)
            found = read_pause_report()
    else:
        if before or is_held:
            module.fail_json(
                msg="The pools are already paused, either manually or by another operation. Wait for them to resume, or use state=resumed. "
                "Nothing was changed."
            )
        if older := list_draining_processes(module.params["socket"]):
            module.fail_json(
                msg=f"The old PgBouncer process {older[0]} is still draining clients after an update and cannot be paused. "
                f"Wait for the clients to reconnect, or run kill -INT {older[0]} to disconnect them as their transactions finish. "
                "Nothing was changed."
            )
        changed, after = True, desired == "paused"
        if act:
            found = start_pause_unit(module)
    names = {True: "paused", False: "active"}
    return {
        "changed": changed,
        "before": names[before],
        "after": names[after],
        "pause": found,
        **reported,
        "diff": {"before": f"pools {names[before]}\n", "after": f"pools {names[after]}\n"},
    }


def main() -> None:
    """Run the module."""
    argument_spec = {
        "state": {"type": "str", "choices": ["paused", "armed", "resumed", "reconnected"], "required": True},
        "database": {"type": "str", "default": ""},
        "wait": {"type": "float", "default": 30},
        "pause_timeout": {"type": "float", "default": 5},
        "hold": {"type": "float", "default": 15},
        "keep_manual_pause": {"type": "bool", "default": False},
        "renew": {"type": "bool", "default": False},
        "arm": {"type": "float", "default": 30},
        "resume_timeout": {"type": "float", "default": 0},
        "follow": {
            "type": "dict",
            "options": {
                "leader": {"type": "str", "required": True},
                "candidate": {"type": "str", "default": ""},
                "members": {"type": "dict", "required": True},
                "ca_cert": {"type": "path", "required": True},
                "client_cert": {"type": "path", "required": True},
                "backend": {"type": "str", "default": "read_write_members"},
                "haproxy_socket": {"type": "path", "default": "/run/haproxy/admin.sock"},
            },
        },
        "socket": {"type": "path", "default": "/run/postgresql/.s.PGSQL.6432"},
        "user": {"type": "str", "default": ""},
        "timeout": {"type": "float", "default": 5},
    }
    failures = {OperationError: "Cannot query PgBouncer: {error}. Check the service with systemctl status pgbouncer."}
    run_module(apply_pool_state, argument_spec, failures)


if __name__ == "__main__":
    main()
