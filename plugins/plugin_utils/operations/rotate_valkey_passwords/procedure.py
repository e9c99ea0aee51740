# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of rotate_passwords.yml for Valkey. No I/O.

The servers accept every password that is in the secret store, so the rotation can be interrupted between any two steps.
"""

from __future__ import annotations

from ..framework import Context, Procedure
from ..password_rotation import (
    change_secret_files,
    require_all_hosts_to_finish,
    update_backup_credentials,
    warn_of_postponed_rotation,
)
from ..shared_steps import apply_roles
from . import steps


def run(context: Context) -> Procedure:
    """Add the new passwords and switch to them, or revoke the old ones."""
    require_all_hosts_to_finish(context)
    if not (hosts := context.list_play_hosts("valkey")):
        return
    balancers = context.list_play_hosts("balancer") if context.plan["valkey"]["mode"] == "replication" else []
    update_balancers = apply_roles("Update the Sentinel password on the load balancers", balancers, "haproxy")
    if context.options["rotate_passwords_finish"]:
        yield update_balancers
        yield steps.verify_logins(hosts[:1])
        # The ACL is generated from these files.
        yield change_secret_files("Delete the old passwords", hosts, "valkey", "finish")
        yield apply_roles("Revoke the old passwords on the servers", hosts, "valkey/configure")
        return
    yield change_secret_files("Generate new passwords, unless a rotation is in progress", hosts, "valkey", "begin")
    yield apply_roles("Configure Valkey to accept both passwords", hosts, "valkey/configure")
    # A host that comes back online accepts only the old passwords.
    if context.groups.get("__left_out"):
        yield warn_of_postponed_rotation(context, "Valkey")
        return
    yield change_secret_files("Activate the new passwords in the secret store", hosts, "valkey", "switch")
    yield apply_roles(
        "Switch the replicas and the rebalancing service to the new password",
        hosts,
        "valkey/configure",
        "valkey/rebalance_timer",
    )
    yield steps.verify_logins(hosts[:1])
    yield update_balancers
    yield update_backup_credentials(context)
