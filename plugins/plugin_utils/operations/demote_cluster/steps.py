# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of a demotion, in addition to those that it shares with a promotion. No I/O."""

from __future__ import annotations

from ..framework import StepHost, Task, Tasks, step
from ..promote_cluster.steps import build_role_change_task


@step("Check the remote site, wait for replication, and demote the cluster")
def demote_leader(host: StepHost) -> Tasks:
    """Return a `msg` for the operator."""
    upstream = {"port": host.plan["ports"]["postgresql"], **host.plan["patroni"]["standby_cluster"]}
    password = host.plan["postgresql_rewind_password"]
    yield build_role_change_task(host, "standby", upstream=upstream, rewind_password=password)


@step("Wait until every member is replicating")
def wait_for_replication(host: StepHost) -> Tasks:
    """The former leader restarts as the standby leader."""
    arguments = {"wait": 120, "expect": {"members": host.plan["groups"]["postgresql"]}, "unit": "patroni.service"}
    yield Task("patroni_cluster_info", {**host.plan["patroni"]["connection"], **arguments})
