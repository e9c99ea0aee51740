# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps that update an etcd member. No I/O."""

from __future__ import annotations

from collections.abc import Sequence

from ..framework import StepHost, Task, Tasks, step
from ..rolling_steps import build_etcd_wait_task, build_systemd_task
from ..shared_steps import build_package_upgrade_task

UNIT = "etcd.service"


def _build_package_status_task(host: StepHost, upgrades: bool) -> Task:
    programs = [{"name": UNIT, "packages": host.plan["platform"]["packages"]["etcd"]}]
    return Task("_package_status", {"programs": programs, "upgrades": upgrades})


@step("Check for package updates and processes that need a restart")
def inspect_packages(host: StepHost) -> Tasks:
    """Return the `newer` packages and the `reasons` for an update."""
    yield _build_package_status_task(host, host.options["update_packages"])


@step("Find the leader")
def find_leader(host: StepHost) -> Tasks:
    """Return the `cluster`."""
    yield Task("etcd_cluster_info", {**host.plan["etcd"]["connection"], "fail_on": "none"})


@step("Verify that all members are healthy")
def verify_cluster_health(host: StepHost) -> Tasks:
    """The cluster must keep its quorum without this member."""
    yield build_etcd_wait_task(host, 30)


@step("Upgrade the packages without restarting etcd")
def upgrade_packages(host: StepHost, packages: Sequence[str]) -> Tasks:
    """Return whether etcd is `outdated`, which it also is if a package was upgraded outside this playbook without a restart."""
    if packages:
        yield build_package_upgrade_task(packages)
    yield _build_package_status_task(host, upgrades=False)


@step("Restart the server")
def restart_member(_host: StepHost) -> Tasks:
    """Start the new binary."""
    yield Task("_suppress_alerts", {"services": [UNIT]})
    yield build_systemd_task(UNIT, "restarted")


@step("Wait until all members are healthy again")
def wait_until_healthy(host: StepHost) -> Tasks:
    """Then stop suppressing the member's alerts."""
    yield build_etcd_wait_task(host, 120)
    yield Task("_suppress_alerts", {"services": [UNIT], "state": "ended"})
