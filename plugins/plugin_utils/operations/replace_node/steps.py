# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of a host's replacement that its removal does not have. No I/O."""

from __future__ import annotations

from ..framework import StepHost, Task, Tasks, step


@step("Query the etcd members")
def query_etcd_members(host: StepHost) -> Tasks:
    """Return the `cluster`. Fails unless it has quorum."""
    etcd = host.plan["etcd"]
    arguments = {"fail_on": "critical", "wait_timeout": etcd["restart_timeout"]}
    yield Task("etcd_cluster_info", {**etcd["connection"], **arguments})
