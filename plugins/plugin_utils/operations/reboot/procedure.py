# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of reboot.yml. No I/O."""

from __future__ import annotations

from collections.abc import Mapping

from ....module_utils.errors import OperationError
from ...playbook_spec.host_policy import expand_host_selectors
from ..framework import Context, OperatorMessage, Procedure, Stage, StepError, Values
from ..rolling_steps import can_switch_over, move_valkey_primaries, wait_for_host_services
from . import steps


def run(context: Context) -> Procedure:
    """Reboot all hosts but the primary, let the playbook switch over, then reboot the former primary."""
    members = context.list_group_hosts("postgresql")
    states = yield steps.inspect_reboot_reasons(context.hosts)
    clusters = yield steps.find_primary(members[:1])
    primary = clusters[members[0]]["leader"] if can_switch_over(context) else ""
    # Requests left by an interrupted run may be months old, so they must not narrow a forced run.
    forced = ["reboot_force is set"] if context.options["reboot_force"] else []
    reasons = {name: [*state.get("reboot", ()), *forced] for name, state in states.items()}
    # The virtual IP holder reboots late, so that the address can move to a balancer that has already rebooted.
    order = sorted(
        (name for name in expand_host_selectors(["all"], context.groups) if reasons.get(name)),
        key=lambda name: (name == primary, context.plan["vip"] in states[name].get("addresses", ()), name in members),
    )
    lines = [
        f"{name}: {'; '.join(reasons[name])}{' (after a switchover)' if name == primary else ''}" for name in order
    ]
    yield OperatorMessage(
        "\n".join(lines) or "No hosts require a reboot. To reboot them anyway, add -e reboot_force=true."
    )
    if not order:
        return
    _require_running_services((yield steps.query_service_states(context.hosts)))
    yield wait_for_host_services(context.hosts)
    yield steps.record_reboot_request(order)
    for name in order:
        if name != primary:
            yield from _reboot_host(context, name, primary)
    context = yield Stage("primary", {"needs_switchover": primary in order})
    if primary in order:
        yield from _reboot_host(context, primary, primary)


def _require_running_services(results: Mapping[str, Values]) -> None:
    stopped = [
        f"{unit} is not running on {name} (state: {state})"
        for name, result in results.items()
        for unit, state in zip(
            result.get("cmd", ())[len(steps.SHOW_STATES) :], result.get("stdout", "").split(), strict=False
        )
        if state != "active"
    ]
    if stopped:
        raise OperationError(f"No hosts were rebooted because {', '.join(stopped)}", "Run site.yml first")


def _reboot_host(context: Context, name: str, primary: str) -> Procedure:
    """Drain, reboot and verify one host. primary is empty if the cluster cannot switch over."""
    # A failure in another play, such as the switchover, removes only some hosts from this one.
    if context.check_mode or context.failed_hosts:
        return
    etcd, valkey = context.list_group_hosts("etcd"), context.list_group_hosts("valkey")
    moves_valkey = name in valkey and len(valkey) > 1 and bool(context.plan["valkey"]["replicas"])
    remedy = "The remaining hosts were not rebooted. Fix the problem, then rerun reboot.yml to resume"
    yield OperatorMessage(f"Rebooting {name}.")
    try:
        yield steps.wait_for_backups(context.hosts)
        if primary and name in context.list_group_hosts("postgresql"):
            primary = (yield steps.query_current_leader([name]))[name]["leader"]
            if primary == name:
                raise OperationError(f"Stopped at {name} because it has become the primary", remedy)
        yield steps.install_reboot_script([name], moves_valkey)
        if moves_valkey:
            yield move_valkey_primaries([name])
        if name in etcd and len(etcd) > 1:
            yield steps.move_etcd_leader([name], etcd, primary)
        yield steps.reboot_host([name], name in context.list_group_hosts("balancer"))
        yield wait_for_host_services(context.hosts)
        yield steps.unsilence_alerts([name])
    except StepError as error:
        raise OperationError(f"Stopped at {name} because {error.reason}", remedy) from None
