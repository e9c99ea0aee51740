# SPDX-License-Identifier: Apache-2.0
"""promote_cluster.yml and demote_cluster.yml change the role only with confirmation and a reachable leader."""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from support.simulations import demote_cluster, promote_cluster

SIMULATIONS = [promote_cluster.Hosts, demote_cluster.Hosts]


@pytest.mark.parametrize("simulation", SIMULATIONS)
def test_only_a_role_change_requires_confirmation(simulation: type[promote_cluster.Hosts]) -> None:
    hosts = simulation()
    unconfirmed = dict.fromkeys(hosts.options, "")
    with pytest.raises(OperationError, match="is ''"):
        hosts.run(**unconfirmed)
    hosts.run(check_mode=True, **unconfirmed)
    hosts.run()
    hosts.run(**unconfirmed)
    assert hosts.messages[-1] == "Nothing to do."


@pytest.mark.parametrize("simulation", SIMULATIONS)
def test_role_change_requires_a_leader(simulation: type[promote_cluster.Hosts]) -> None:
    hosts = simulation()
    hosts.leader = ""
    with pytest.raises(OperationError, match=r"The leader \(none\) must be reachable"):
        hosts.run()


def test_promotion_stops_if_the_other_site_accepts_writes() -> None:
    hosts = promote_cluster.Hosts()
    hosts.is_other_site_primary = True
    with pytest.raises(OperationError):
        hosts.run()
    assert (hosts.is_primary, hosts.slot_hosts) == (False, set())


def test_demotion_requires_an_upstream_server() -> None:
    hosts = demote_cluster.Hosts()
    hosts.inventory = {"cluster_name": "west"}
    with pytest.raises(OperationError, match="currently ''"):
        hosts.run()
