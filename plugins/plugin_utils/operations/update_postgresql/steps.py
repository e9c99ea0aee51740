# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of a rolling PostgreSQL update. No I/O."""

from __future__ import annotations

from ..framework import StepHost, Task, Tasks, step
from ..rolling_steps import build_patroni_wait_task, build_systemd_task
from ..shared_steps import SUPPRESS_PRIMARY_ALERTS, build_health_wait_task, build_package_upgrade_task


@step("Check for package updates and processes that need a restart")
def inspect_packages(host: StepHost) -> Tasks:
    """Return the result of _package_status."""
    programs = [
        {"name": "patroni.service", "packages": host.plan["patroni"]["packages"]},
        {"name": "postgresql", "packages": [], "pid_file": f"{host.plan['patroni']['data_dir']}/postmaster.pid"},
    ]
    yield Task("_package_status", {"programs": programs, "upgrades": host.options["update_packages"]})


@step("Verify that the cluster is healthy")
def inspect_cluster(host: StepHost, wait: int) -> Tasks:
    """Return the `leader`, the `members`, and those with a `pending_restart`."""
    yield build_health_wait_task(host, wait)


@step("Upgrade the packages without restarting services")
def upgrade_packages(_host: StepHost, packages: list[str]) -> Tasks:
    """The packages would restart PostgreSQL outside Patroni's control."""
    yield build_package_upgrade_task(packages)


@step("Restart the member")
def restart_member(host: StepHost, restarts_patroni: bool) -> Tasks:
    """Restart PostgreSQL, with or without Patroni."""
    yield Task("_suppress_alerts", {"services": ["patroni.service"]})
    if restarts_patroni:
        yield build_systemd_task("patroni.service", "restarted")
    else:
        yield Task(
            "patroni_member", {**host.plan["patroni"]["connection"], "state": "restarted", "pending": True, "wait": 120}
        )


@step("Run a checkpoint to shorten the shutdown")
def run_checkpoint(host: StepHost) -> Tasks:
    """Clients are not paused yet."""
    yield Task("_postgresql_query", {"query": "CHECKPOINT", "login_port": host.plan["ports"]["postgresql"]})


@step("Restart Patroni and PostgreSQL", defers_errors=True)
def restart_only_primary(host: StepHost) -> Tasks:
    """Wait until the member has taken the leader lock again."""
    yield SUPPRESS_PRIMARY_ALERTS
    yield build_systemd_task("patroni.service", "restarted")
    yield build_patroni_wait_task(host)


@step("Determine why PostgreSQL did not start", defers_errors=True)
def diagnose_failed_restart(host: StepHost) -> Tasks:
    """Return the `errors`. Patroni reports only that the restart failed, and logs the cause in the journal."""
    patroni = host.plan["patroni"]
    options = {**patroni["connection"], "expect": patroni["healthy"], "unit": "patroni.service"}
    yield Task("_query_members", {"module": "holdfast.persistence.patroni_cluster_info", "options": options})


@step("Wait until the cluster is healthy again")
def wait_until_healthy(host: StepHost) -> Tasks:
    """Allow the member its start timeout."""
    yield build_patroni_wait_task(host)
    yield Task("_suppress_alerts", {"services": ["patroni.service"], "state": "ended"})
