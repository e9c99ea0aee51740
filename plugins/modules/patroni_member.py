#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Restart, reload, reinitialize or tag a Patroni member, or pause and resume the cluster."""

from __future__ import annotations

DOCUMENTATION = r"""
module: patroni_member
short_description: Restart, reload, reinitialize or tag a Patroni member, or pause the cluster
version_added: 0.2.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Sends a request to the REST API at O(url) and waits for the member to reach the desired state.
  - Restarting the primary causes downtime. Switch over first with M(holdfast.persistence.patroni_switchover), or pause the pools with
    M(holdfast.persistence.pgbouncer_pool).
options:
  state:
    description:
      - V(restarted) restarts PostgreSQL (not Patroni) and waits until it is running. On a replica, it also waits for replication to resume.
      - V(reloaded) reloads the Patroni and PostgreSQL configuration. It always reports a change.
      - V(reinitialized) deletes a replica's data and rebuilds the replica. The leader cannot be reinitialized.
      - V(paused) and V(resumed) apply to the entire cluster. Automatic failover is disabled while Patroni is paused.
      - V(tagged) writes O(tags) to the member's configuration file and reloads Patroni.
    type: str
    choices: [restarted, reloaded, reinitialized, paused, resumed, tagged]
    required: true
  pending:
    description: With V(state=restarted), restart only if a restart is pending.
    type: bool
    default: false
  tags:
    description:
      - Complete set of member tags, such as C(nofailover), for V(state=tagged).
      - The C(patroni) role overwrites these tags on its next run. To make them permanent, set them in C(patroni_tags).
    type: dict
    default: {}
  wait:
    description: >-
      Number of seconds to wait for the operation. On the member's own host, the timeout starts over as long as a copy, a shutdown or a
      recovery is making progress.
    type: float
    default: 60
extends_documentation_fragment:
  - holdfast.persistence.patroni
attributes:
  check_mode:
    description: Validates the request and reports whether a change would be made.
    support: full
  diff_mode:
    description: Shows the state before and after the change.
    support: full
seealso:
  - module: holdfast.persistence.patroni_cluster_info
"""

EXAMPLES = r"""
- name: Restart PostgreSQL if a restart is pending
  holdfast.persistence.patroni_member:
    state: restarted
    pending: true
    url: https://192.0.2.12:8008
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/postgresql.pem

- name: Exclude a member from failover
  holdfast.persistence.patroni_member:
    state: tagged
    tags: {nofailover: true}
    url: https://192.0.2.12:8008
    ca_cert: /etc/ssl/holdfast/ca.crt
    client_cert: /etc/ssl/holdfast/postgresql.pem
  become: true
"""

RETURN = r"""
member:
  description: Final member status, with the keys C(name), C(state), C(role), C(started) (postmaster start time), C(paused) and C(tags).
  type: dict
  returned: success
  sample: {name: node2, state: running, role: replica, started: "2026-11-26 04:12:43.511101+00:00", paused: false, tags: {}}
pending_restart:
  description: Settings that still require a restart, with their old and new values if Patroni reports them.
  type: list
  elements: str
  returned: success
  sample: ["max_connections: 200 -> 100"]
seconds:
  description: Duration of the operation in seconds.
  type: float
  returned: success
  sample: 2.4
"""

import os
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.host.files.content import replace_file
from ..module_utils.module_runner import run_module
from ..module_utils.patroni.connection import build_argument_spec, create_client
from ..module_utils.patroni.member import (
    PatroniMemberStatus,
    describe_pending_restart,
    drop_disabled_tags,
    parse_member_status,
    replace_tags,
)
from ..module_utils.patroni.member_progress import poll_while_working, post_and_detach
from ..module_utils.patroni.rest import PatroniClient, PatroniError, UntrustedCertificateError

POLL_SECONDS = 0.2


def fetch_member_status(client: PatroniClient) -> PatroniMemberStatus:
    """Return the member's state, even if PostgreSQL is down. Raises PatroniError and OperationError."""
    return parse_member_status(client.get_allowing_503())


def wait_for_member(
    client: PatroniClient, accept: Callable[[PatroniMemberStatus], bool], seconds: float, wanted: str
) -> PatroniMemberStatus:
    """Poll until the member's state satisfies `accept`, and return it. Raises OperationError on timeout."""
    found = ""
    for _attempt in poll_while_working(client, seconds, POLL_SECONDS):
        try:
            member = fetch_member_status(client)
            if accept(member):
                return member
            found = f"{member.name} is in state '{member.state}' with role {member.role}" + (
                f" and replication state '{member.replication_state}'" if member.replication_state else ""
            )
        except UntrustedCertificateError:
            raise
        except PatroniError as error:
            found = str(error)
    raise OperationError(
        f"Timed out after {seconds:g} s waiting for the member to be {wanted}: {found}. Check journalctl -u patroni on that host."
    )


def restart_or_reinitialize(
    client: PatroniClient, before: PatroniMemberStatus, params: dict[str, Any]
) -> PatroniMemberStatus:
    """Restart PostgreSQL or rebuild a replica, and wait for the new postmaster. Raises OperationError and PatroniError."""
    path, body = ("/restart", {}) if params["state"] == "restarted" else ("/reinitialize", {"force": True})
    post_and_detach(client, path, body, params["wait"])
    return wait_for_member(
        client, lambda member: member.is_healthy and member.started != before.started, params["wait"], params["state"]
    )


def reload_member(client: PatroniClient, _before: PatroniMemberStatus, params: dict[str, Any]) -> PatroniMemberStatus:
    """Reload the member's configuration. Raises OperationError and PatroniError."""
    client.post("/reload", {}, params["timeout"])
    return wait_for_member(client, lambda member: member.is_healthy, params["wait"], "reloaded and running")


def pause_or_resume_cluster(
    client: PatroniClient, _before: PatroniMemberStatus, params: dict[str, Any]
) -> PatroniMemberStatus:
    """Pause or resume Patroni, and wait until the member reports the change. Raises OperationError and PatroniError."""
    wanted = params["state"] == "paused"
    client.patch("/config", {"pause": True if wanted else None})
    return wait_for_member(client, lambda member: member.paused == wanted, params["wait"], params["state"])


def apply_tags(client: PatroniClient, _before: PatroniMemberStatus, params: dict[str, Any]) -> PatroniMemberStatus:
    """Write the tags, reload, and wait until the member reports them. Raises OperationError, PatroniError and OSError."""
    found = os.stat(params["config_file"])
    replace_file(
        params["config_file"],
        replace_tags(Path(params["config_file"]).read_text(encoding="utf-8"), params["tags"]),
        mode=found.st_mode & 0o7777,
        uid=found.st_uid,
        gid=found.st_gid,
    )
    client.post("/reload", {}, params["timeout"])
    wanted = drop_disabled_tags(params["tags"])
    return wait_for_member(client, lambda member: drop_disabled_tags(member.tags) == wanted, params["wait"], "tagged")


def is_in_desired_state(client: PatroniClient, member: PatroniMemberStatus, params: dict[str, Any]) -> bool:
    """Return whether the member is already in the desired state. Raises OperationError, PatroniError and OSError."""
    state = params["state"]
    if state == "reinitialized" and member.is_leader:
        raise OperationError(
            f"Cannot reinitialize {member.name} because it is the leader. Run switchover.yml first. Nothing was changed."
        )
    if state == "restarted":
        return params["pending"] and not member.pending_restart
    if state in ("paused", "resumed"):
        wanted = state == "paused"
        return bool(client.get("/config").get("pause", False)) == wanted and member.paused == wanted
    if state == "tagged":
        text = Path(params["config_file"]).read_text(encoding="utf-8")
        is_loaded = drop_disabled_tags(member.tags) == drop_disabled_tags(params["tags"])
        return is_loaded and replace_tags(text, params["tags"]) == text
    return False


ACTIONS = {
    "restarted": restart_or_reinitialize,
    "reloaded": reload_member,
    "reinitialized": restart_or_reinitialize,
    "paused": pause_or_resume_cluster,
    "resumed": pause_or_resume_cluster,
    "tagged": apply_tags,
}


def member_to_dict(member: PatroniMemberStatus) -> dict[str, Any]:
    """Return the member as a dict for the module result."""
    return {key: getattr(member, key) for key in ("name", "state", "role", "started", "paused", "tags")}


def apply_member_state(module: AnsibleModule) -> dict[str, Any]:
    """Apply the desired state and return the module result."""
    params = module.params
    client = create_client(params)
    before = fetch_member_status(client)
    after, begun = before, time.monotonic()
    done = is_in_desired_state(client, before, params)
    if not done and not module.check_mode:
        after = ACTIONS[params["state"]](client, before, params)
    shown = (
        member_to_dict(after) if not module.check_mode or done else {**member_to_dict(before), "state": params["state"]}
    )
    return {
        "changed": not done,
        "member": member_to_dict(after),
        "pending_restart": describe_pending_restart(after),
        "seconds": round(time.monotonic() - begun, 3),
        "diff": {"before": member_to_dict(before), "after": shown},
    }


def main() -> None:
    """Run the module."""
    argument_spec = build_argument_spec(
        state={"type": "str", "choices": list(ACTIONS), "required": True},
        pending={"type": "bool", "default": False},
        tags={"type": "dict", "default": {}},
        wait={"type": "float", "default": 60},
    )
    failures = {OperationError: "{error}", PatroniError: "{error}", OSError: "{error}"}
    run_module(apply_member_state, argument_spec, failures)


if __name__ == "__main__":
    main()
