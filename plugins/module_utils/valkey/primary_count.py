# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Calculate the number of primaries and check that they can be spread across hosts. No I/O."""

from __future__ import annotations

from collections.abc import Mapping

from ..health import FAILOVER_HOSTS

# A failover needs the votes of a majority of the primaries; with two, the loss of one leaves no majority.
MIN_PRIMARIES = 3


def count_required_primaries(hosts: int) -> int:
    """Return the minimum number of primaries. On too few hosts, no number of them would survive the loss of any host."""
    return MIN_PRIMARIES if hosts >= FAILOVER_HOSTS else 1


def choose_primary_count(instances: Mapping[str, int], replicas: int) -> int:
    """Return the largest number of primaries that has enough replicas and tolerates the loss of any host.

    instances: instance count by host. replicas: minimum per primary. For example, nine instances on three hosts allow four primaries
    with one replica each, but one host would run two of them and its failure would leave no majority. The result is therefore three,
    and the other instances become extra replicas. If no number is safe, return the maximum that the instance count allows.
    """
    most = sum(instances.values()) // (replicas + 1)
    if replicas == 0:
        return most
    safe = (number for number in range(most, MIN_PRIMARIES - 1, -1) if can_survive_host_loss(instances, number))
    return next(safe, most)


def can_spread_shard_nodes(instances: Mapping[str, int], primaries: int, replicas: int) -> bool:
    """Return whether all nodes of each shard can run on different hosts.

    instances: instance count by host. replicas: number of replicas per primary.
    A shard uses at most one instance per host, so a host can contribute at most `primaries` instances. For equally sized shards,
    this condition is also sufficient (Gale-Ryser theorem).
    """
    return sum(min(count, primaries) for count in instances.values()) >= primaries * (1 + replicas)


def can_survive_host_loss(instances: Mapping[str, int], primaries: int) -> bool:
    """Return whether the primaries can be placed so that a majority survives the loss of any one host."""
    most = (primaries - 1) // 2
    return sum(min(count, most) for count in instances.values()) >= primaries
