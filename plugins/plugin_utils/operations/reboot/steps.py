# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of a rolling reboot. No I/O."""

from __future__ import annotations

from collections.abc import Sequence

from ....module_utils.host.kernel.reboot import REQUEST
from ..framework import StepHost, Task, Tasks, step
from ..rolling_steps import build_reboot_task
from ..shared_steps import build_health_wait_task, build_pool_pause_task

SHOW_STATES = ["systemctl", "show", "--property=ActiveState", "--value"]


@step("Check whether the host needs a reboot")
def inspect_reboot_reasons(_host: StepHost) -> Tasks:
    """Return the reasons for a `reboot`, and the host's `addresses`."""
    yield Task("_status", {"query": "host"})


@step("Find the primary")
def find_primary(host: StepHost) -> Tasks:
    """Return the `leader` of a healthy cluster."""
    yield build_health_wait_task(host, 60)


@step("Query the service states")
def query_service_states(host: StepHost) -> Tasks:
    """Return the `cmd`, which ends with the units, and their states in `stdout`."""
    # An interrupted run can leave a timer stopped, which the reboot starts again.
    if units := [unit for unit in host.plan["units"] if not unit.endswith(".timer")]:
        yield Task("ansible.builtin.command", {"argv": [*SHOW_STATES, *units]}, is_read_only=True)


@step("Record the reboot request so that an interrupted run can resume")
def record_reboot_request(_host: StepHost) -> Tasks:
    """The reboot deletes the request."""
    yield Task("_service", {"files": [{"path": REQUEST, "lines": ["reboot.yml"]}]})


@step("Wait for running backup jobs to finish")
def wait_for_backups(host: StepHost) -> Tasks:
    """A job on any host may be reading from the one that reboots."""
    if "backup" in host.plan["checks"]["queries"]:
        argv = ["systemctl", "list-units", "--plain", "--no-legend", "--state=activating", "holdfast-backup-*.service"]
        yield Task(
            "ansible.builtin.command",
            {"argv": argv},
            until=lambda result: not result.get("stdout"),
            retries=host.options["reboot_timeout"] // 5,
            delay=5,
            is_read_only=True,
        )


@step("Check that this host was not promoted by a failover")
def query_current_leader(host: StepHost) -> Tasks:
    """Return the current `leader`."""
    yield Task("patroni_cluster_info", {**host.plan["patroni"]["connection"], "expect": {"preconditions": True}})


@step("Install the reboot script")
def install_reboot_script(_host: StepHost, moves_valkey: bool) -> Tasks:
    """Also stop the timer that would move Valkey primaries back to this host. It starts again at boot."""
    files = [{"path": "/run/holdfast/reboot", "template": "_reboot/templates/reboot.j2"}]
    units = [{"name": "valkey-respread.timer", "state": "stopped"}] if moves_valkey else []
    yield Task("_service", {"files": files, "units": units})


@step("Transfer etcd leadership to another host")
def move_etcd_leader(host: StepHost, members: Sequence[str], primary: str) -> Tasks:
    """The primary's host is tried last, because it would pass the leadership on, possibly back to this host."""
    etcd = host.plan["etcd"]
    endpoints = dict(zip(members, etcd["connection"]["endpoints"], strict=True))
    ordered = [endpoints[name] for name in sorted(members, key=lambda name: name == primary)]
    arguments = {"name": host.name, "peer_url": etcd["peer_url"], "state": "follower", "endpoints": ordered}
    yield Task("etcd_member", {**etcd["connection"], **arguments})


@step("Drain and reboot the host")
def reboot_host(host: StepHost, is_balancer: bool) -> Tasks:
    """The script runs as a unit, so an interruption of the playbook cannot leave the host half stopped."""
    yield Task("_suppress_alerts", {"services": ["*"]})
    if is_balancer:
        yield build_pool_pause_task(host)
    command = "systemd-run --quiet --collect --unit=holdfast-reboot /bin/sh /run/holdfast/reboot"
    yield build_reboot_task(host, command, host.options["reboot_timeout"])


@step("Stop suppressing the alerts for this host")
def unsilence_alerts(_host: StepHost) -> Tasks:
    """The host is healthy again."""
    yield Task("_suppress_alerts", {"services": ["*"], "state": "ended"})
