# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Which host speaks for an engine as a whole. One does, or none: a host that is cut off would call all others lost. No I/O."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from ..patroni.cluster import Cluster
from ..valkey.topology import View


def speaks_for_postgresql(cluster: Cluster | None, member: str) -> bool:
    """Return whether the member of this host holds the leader lock."""
    return cluster is not None and cluster.leader is not None and cluster.leader.name == member


def speaks_for_valkey(views: Iterable[View]) -> bool:
    """Return whether the first primary that is well runs on this host.

    Parameters: views, of the servers of this host. Nobody speaks where no majority of primaries is seen: each server then says for
    itself that the cluster does not serve.
    """
    return any(_is_first(view) for view in views)


def speaks_for_valkey_group(infos: Iterable[Mapping[str, str]]) -> bool:
    """Return the same in replication mode, given the INFO of this host's server. A connected replica leaves it to its primary."""
    return all(info.get("master_link_status") != "up" for info in infos)


def _is_first(view: View) -> bool:
    well = [node for node in view.primaries if not (node.failed or node.suspected)]
    return 2 * len(well) > len(view.primaries) and min(well, key=lambda node: node.id).myself
