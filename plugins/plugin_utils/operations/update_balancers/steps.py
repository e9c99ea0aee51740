# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps that update a load balancer. No I/O."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from ..framework import StepHost, Task, Tasks, step
from ..rolling_steps import build_systemd_task, has_primary_route
from ..shared_steps import build_package_upgrade_task, build_pgbouncer_check_task, build_pool_state_task

PROGRAMS = [{"name": f"{name}.service", "packages": [name]} for name in ("haproxy", "pgbouncer", "keepalived")]
FIND_OUTDATED = Task("_package_status", {"programs": PROGRAMS, "upgrades": False})
QUERY_HOST = Task("_status", {"query": "host"})
TIMER = "holdfast-keepalived-back"


@step("Check for package updates and pending service restarts")
def inspect_balancer(host: StepHost) -> Tasks:
    """Return the host's `addresses`, the `newer` packages, and the `reasons` for an update."""
    yield QUERY_HOST
    yield Task("_package_status", {"programs": PROGRAMS, "upgrades": host.options["update_packages"]})


@step("Upgrade the packages without restarting services")
def upgrade_packages(host: StepHost, packages: Sequence[str]) -> Tasks:
    """Return the `outdated` services."""
    yield build_pgbouncer_check_task(host)
    if packages:
        yield build_package_upgrade_task(packages)
    yield FIND_OUTDATED


@step("Hand over to new HAProxy and PgBouncer processes")
def replace_outdated_processes(host: StepHost, outdated: Collection[str]) -> Tasks:
    """Replace the outdated processes while their clients stay connected."""
    if "haproxy.service" in outdated:
        # A reload starts the new binary. The old process keeps serving existing sessions but stops running health checks.
        yield build_systemd_task("haproxy.service", "reloaded")
    yield Task("haproxy_info", until=has_primary_route, retries=30)
    if "haproxy.service" in outdated:
        yield build_pool_state_task(host, "reconnected")
    if "pgbouncer.service" in outdated:
        # The new process accepts new connections. The old one exits when its last client disconnects (pgbouncer_drain_timeout).
        yield Task("ansible.builtin.command", {"argv": ["/usr/local/lib/holdfast/pgbouncer/pgbouncer-takeover"]})


@step("Prevent the other load balancers from claiming the virtual IP")
def stop_keepalived(_host: StepHost) -> Tasks:
    """A timer starts keepalived again if the playbook is interrupted."""
    timer = ["systemd-run", "--quiet", "--collect", "--on-active=60", f"--unit={TIMER}"]
    yield Task("ansible.builtin.command", {"argv": [*timer, "systemctl", "start", "keepalived.service"]})
    yield build_systemd_task("keepalived.service", "stopped")


@step("Restart keepalived")
def restart_keepalived(host: StepHost, has_vip: bool) -> Tasks:
    """Wait for the virtual IP to return, if the host had it."""
    yield build_systemd_task("keepalived.service", "restarted")
    if has_vip:
        yield replace(QUERY_HOST, until=lambda result: host.plan["vip"] in result["addresses"], retries=30)


@step("Start keepalived on the other load balancers")
def start_keepalived(_host: StepHost) -> Tasks:
    """The timer is no longer needed."""
    yield build_systemd_task("keepalived.service", "started")
    yield build_systemd_task(f"{TIMER}.timer", "stopped")


@step("Check that all services are running the new binaries")
def verify_running_binaries(host: StepHost) -> Tasks:
    """PgBouncer must also respond."""
    yield replace(FIND_OUTDATED, until=lambda result: not result.get("outdated"), retries=10)
    yield build_pgbouncer_check_task(host)
