# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of rotate_passwords.yml for PostgreSQL, PgBouncer and etcd. No I/O.

PostgreSQL and etcd allow only one password per user, so Patroni logs in to etcd as a temporary user while its own password changes.
"""

from __future__ import annotations

from ...model.etcd import ROTATING_USER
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
    """Replace the passwords, or delete the old ones from the controller."""
    require_all_hosts_to_finish(context)
    members, etcd = context.list_play_hosts("postgresql"), context.list_play_hosts("etcd")[:1]
    is_finishing = context.options["rotate_passwords_finish"]
    if not members:
        return
    if not is_finishing:
        yield change_secret_files("Prepare the new PostgreSQL and etcd passwords", members, "patroni", "begin")
        yield steps.reconcile_etcd_users("Create a temporary etcd user for Patroni", etcd)
        # A host that comes back online still uses the old passwords.
        if context.groups.get("__left_out"):
            yield warn_of_postponed_rotation(context, "PostgreSQL and etcd")
            return
        if not context.check_mode:
            yield apply_roles("Switch Patroni to the temporary etcd user", members, "patroni/configure")
        yield change_secret_files("Activate the new passwords in the secret store", members, "patroni", "switch")
        yield steps.reconcile_etcd_users("Change the etcd user passwords", etcd)
        yield from _change_postgresql_passwords(members, context.list_play_hosts("balancer"))
        yield update_backup_credentials(context)
    if not context.check_mode:
        yield steps.verify_replication(members[:1])
    if is_finishing:
        yield change_secret_files("Delete the old passwords", members, "patroni", "finish")
    yield steps.reconcile_etcd_users("Remove the temporary etcd user", etcd, absent_users=[ROTATING_USER])


def _change_postgresql_passwords(members: list[str], balancers: list[str]) -> Procedure:
    """Write all files first, so that only a reload remains to be done once the old passwords have stopped working."""
    yield apply_roles("Write the Patroni configuration", members, "patroni/configure", reloads=False)
    yield apply_roles("Write the PgBouncer configuration", balancers, "pgbouncer", reloads=False)
    yield steps.suppress_route_alerts(balancers)
    clusters = yield steps.find_leader(members)
    yield steps.change_passwords([name for name in members if clusters[name].get("leader") == name])
    yield apply_roles("Switch Patroni and the replicas to the new passwords", members, "patroni/configure")
    yield apply_roles("Switch PgBouncer authentication queries to the new passwords", balancers, "pgbouncer")
