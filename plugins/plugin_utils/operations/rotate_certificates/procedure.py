# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of rotate_certificates.yml. tls/rotation_steps.py describes the steps of a CA rotation. No I/O."""

from __future__ import annotations

from ....module_utils.errors import OperationError
from ..framework import Context, OperatorMessage, Procedure
from ..shared_steps import apply_roles
from . import steps

# The roles that load the certificates of each group's services, in order. etcd is handled separately.
ROLE_GROUPS = {
    "patroni/configure": ("postgresql",),
    "pgbackrest": ("postgresql", "backup"),
    "pgbouncer": ("balancer",),
    "haproxy": ("balancer",),
    "valkey/configure": ("valkey",),
    "monitoring": ("all",),
}
FINAL_MESSAGES = {
    "leaves": "Every server uses its new certificate.",
    "begin": "Distribute ca.crt, which now contains both CAs, to applications. Then run this playbook with rotate_certificates_ca=switch.",
    "switch": "Distribute the new client certificates to users and applications."
    " Then run this playbook with rotate_certificates_ca=finish.",
    "finish": "The servers no longer trust the old CA.",
}


def run(context: Context) -> Procedure:
    """Change the files on the controller, distribute them, then load and verify them on one host at a time."""
    plan, rotation_step = context.plan, context.options["rotate_certificates_ca"] or "leaves"
    is_host_down = bool({*plan["hosts_down"]} & {*plan["managed_hosts"]})
    if rotation_step != "leaves":
        _require_replaceable_ca(context, is_host_down)
    controller = context.hosts[:1] if plan["tls"]["provider"] == "internal" else []
    yield steps.start_rotation_step(controller, rotation_step)
    yield apply_roles("Distribute the certificates", context.hosts, "tls")
    yield from _reconfigure_etcd(context.list_play_hosts("etcd"))
    for name in context.hosts:
        roles = [role for role, groups in ROLE_GROUPS.items() if name in context.list_play_hosts(*groups)]
        yield apply_roles(f"Load and verify the certificates on {name}", [name], *roles, "tls/check")
    if is_host_down:
        yield OperatorMessage(
            "New certificates were installed on all reachable hosts. To complete the rotation, rerun the playbook when"
            f" {', '.join(plan['hosts_down'])} is back online."
        )
        return
    yield steps.mark_rotation_step_verified(controller, rotation_step)
    yield OperatorMessage(FINAL_MESSAGES[rotation_step])


def _require_replaceable_ca(context: Context, is_host_down: bool) -> None:
    plan = context.plan
    if is_host_down:
        raise OperationError(
            "Nothing was changed. All hosts must be online for a CA rotation, because it restarts etcd and could lock out offline hosts",
            f"Start or replace the hosts listed in cluster_hosts_down ({', '.join(plan['hosts_down'])}) first",
        )
    if plan["tls"]["provider"] != "internal":
        raise OperationError(
            "Nothing was changed. Cannot rotate the CA automatically, because tls_provider is 'own'",
            f"First, add both the old and the new CA to {plan['tls']['dir']}/ca.crt and run this playbook without"
            " rotate_certificates_ca. Next, place the new certificates in that directory and rerun the playbook. Finally, remove"
            " the old CA and run the playbook a third time",
        )


def _reconfigure_etcd(members: list[str]) -> Procedure:
    """etcd reads trusted CAs only at startup. Restarting the leader last ensures that there is only one election."""
    for result in (yield steps.inspect_etcd(members[:1])).values():
        leader = result["cluster"]["leader"]
        yield apply_roles("Reconfigure the etcd followers", [name for name in members if name != leader], "etcd")
        yield apply_roles("Reconfigure the etcd leader", [name for name in members if name == leader], "etcd")
