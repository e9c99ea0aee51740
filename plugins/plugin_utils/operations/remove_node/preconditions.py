# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The conditions for removing a host, in addition to the preflight rules. No I/O."""

from __future__ import annotations

from collections.abc import Iterable

from ....module_utils.errors import OperationError
from ..framework import Context, Values


def require_other_hosts(context: Context, host: str, groups: Iterable[str]) -> None:
    """Raise OperationError if the host is the last one in a group."""
    for group in groups:
        if list(context.groups[group]) != [host]:
            continue
        problem = f"Nothing was changed. {host} is the last host in the {group} group"
        if group == "backup":
            remedy = "Configure other repositories in pgbackrest_repositories first"
            raise OperationError(f"{problem} and stores the repositories", remedy)
        raise OperationError(problem, "Add another host first, or remove the entire cluster with destroy.yml")


def require_peers_in_play(context: Context, host: str, groups: Iterable[str]) -> None:
    """Raise OperationError if --limit excludes all the hosts that could check the removal, or take over the host's data."""
    for group in groups:
        peers = [name for name in context.groups[group] if name != host]
        if peers and set(peers).isdisjoint(context.hosts):
            raise OperationError(
                f"Nothing was changed. Removing {host} from the {group} group requires one of {', '.join(peers)}",
                "Run the playbook without --limit",
            )


def require_synchronous_replicas(host: str, patroni: Values) -> None:
    """Raise OperationError if commits would block without the host. patroni is that section of another member's plan."""
    mode, count = patroni["synchronous_mode"], patroni["synchronous_node_count"]
    if mode != "asynchronous" and len(patroni["candidates"]) <= count:
        raise OperationError(
            f"Nothing was changed. Cannot remove {host}: only {', '.join(patroni['candidates'])} would remain, but each commit"
            f" waits for {count} replica(s) (patroni_synchronous_mode is {mode})",
            "Add a host with site.yml first, or lower patroni_synchronous_node_count",
        )


def require_declared_state(host: str, probe: Values, is_dead: bool) -> None:
    """Raise OperationError unless remove_node_dead matches the result of `probe_patroni`."""
    problem = f"Nothing was changed. Patroni on {host}"
    if is_dead and probe["result"]:
        raise OperationError(f"{problem} is still responding", "Rerun the playbook without remove_node_dead")
    if not is_dead and not probe["result"]:
        raise OperationError(
            f"{problem} is not responding ({'; '.join(probe['errors'])})",
            "Start the host, or pass -e remove_node_dead=true if it is permanently lost",
        )
