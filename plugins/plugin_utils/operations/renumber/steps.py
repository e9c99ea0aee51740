# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of a change of addresses. No I/O."""

from __future__ import annotations

from collections.abc import Mapping

from ..framework import StepHost, Task, Tasks, Values, step


@step("Record the previous address")
def record_host_address(host: StepHost, former: Mapping[str, str]) -> Tasks:
    """The etcd configuration also contains this address, but only until it is regenerated."""
    yield Task("_service", {"files": [{"path": "/etc/holdfast/address", "content": f"{former[host.name]}\n"}]})


def _build_etcd_connection(host: StepHost) -> Values:
    """Each member may answer at its previous or its new address."""
    return {**host.plan["etcd"]["connection"], "endpoints": host.plan["etcd"]["possible_endpoints"]}


@step("Check whether the cluster has quorum")
def query_etcd_quorum(host: StepHost) -> Tasks:
    """Wait briefly, so that an election in progress does not cause an unnecessary restart of all members."""
    options = {**_build_etcd_connection(host), "fail_on": "none", "wait_timeout": 15}
    yield Task("_query_members", {"module": "holdfast.persistence.etcd_cluster_info", "options": options})


@step("Change the member's address")
def move_etcd_member(host: StepHost) -> Tasks:
    """Update the peer URL, start the member with its new address, and wait until it responds there."""
    etcd, connection = host.plan["etcd"], _build_etcd_connection(host)
    yield Task("etcd_member", {**connection, "name": host.name, "peer_url": etcd["peer_url"], "state": "moved"})
    yield Task("_service", {"units": [{"name": "etcd.service", "restart_on": ["/etc/default/etcd"], "no_block": True}]})
    wait = {"endpoints": [etcd["client_url"]], "wait_timeout": etcd["join_timeout"]}
    yield Task("etcd_cluster_info", {**connection, **wait})
