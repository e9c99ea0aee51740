# SPDX-License-Identifier: Apache-2.0
"""adopt.yml stops the standalone server only for a cutover, and restarts it only if the cluster was not promoted."""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from support.simulations.adopt import Hosts


def test_adoption_requires_confirmation() -> None:
    hosts = Hosts()
    with pytest.raises(OperationError, match="confirm_adopt is ''"):
        hosts.run(confirm_adopt="")
    assert hosts.calls == []


@pytest.mark.parametrize("servers", [[], ["db1"], ["old1", "shop1"]], ids=str)
def test_adoption_requires_one_server_outside_the_cluster(servers: list[str]) -> None:
    hosts = Hosts()
    hosts.groups = {**hosts.groups, "standalone": servers}
    with pytest.raises(OperationError, match="contains a single host"):
        hosts.run()


@pytest.mark.parametrize("is_online", [True, False])
def test_adoption_into_a_cluster_with_a_primary_fails(is_online: bool) -> None:
    """The cluster was created by site.yml, and the standalone server was never stopped for a cutover."""
    hosts = Hosts()
    hosts.role, hosts.is_online = "leader", is_online
    with pytest.raises(OperationError, match="already has a primary, but it has not taken over from old1"):
        hosts.run()


def test_server_is_restarted_if_the_cluster_lacks_wal() -> None:
    hosts = Hosts()
    hosts.is_replication_stalled = True
    with pytest.raises(OperationError, match=r"replayed WAL\. The standalone server is running again"):
        hosts.run()
    assert (hosts.is_online, hosts.is_disabled, hosts.role) == (True, False, "standby_leader")


def test_second_run_does_nothing() -> None:
    hosts = Hosts()
    hosts.run()
    hosts.run()
    assert hosts.messages[-1] == "Nothing to do: the cluster is already promoted."
