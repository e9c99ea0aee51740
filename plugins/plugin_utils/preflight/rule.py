# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""A preflight rule, and the problems that it reports. No I/O."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from ..model.cluster import Cluster, ClusterHost
from ..model.facts import HostFacts

_SHOWN_HOSTS = 6


@dataclass(frozen=True)
class Problem:
    """A rule violation.

    subject: the affected variable, group, path or resource. found, allowed: lowercase phrases without a period.
    remedy: one or two imperative sentences. hosts: the affected hosts, empty for an inventory-wide problem.
    rule: the name used in `preflight_skip_rules`, if the function reports several. warning: true if the run may continue.
    """

    subject: str
    found: str
    allowed: str
    remedy: str
    hosts: tuple[str, ...] = ()
    rule: str = ""
    warning: bool = False

    @property
    def location(self) -> str:
        """A short label that combines the hosts and the subject."""
        separator = ":" if self.subject.startswith("/") else "/"
        return separator.join(part for part in (format_hosts(self.hosts), self.subject) if part)

    def to_dict(self) -> dict[str, object]:
        """Return plain data for a task's result."""
        return {
            "rule": self.rule,
            "where": self.location,
            "hosts": list(self.hosts),
            "subject": self.subject,
            "found": self.found,
            "allowed": self.allowed,
            "remedy": self.remedy,
            "severity": "warning" if self.warning else "problem",
        }


def format_hosts(hosts: tuple[str, ...]) -> str:
    """Join host names, abbreviating a long list."""
    if len(hosts) <= _SHOWN_HOSTS:
        return ", ".join(hosts)
    return f"{', '.join(hosts[:_SHOWN_HOSTS])} and {len(hosts) - _SHOWN_HOSTS} more"


class Rule(NamedTuple):
    """A function that yields problems, and the rule names that it reports, which `preflight_skip_rules` accepts."""

    check: Callable[[Cluster], Iterator[Problem]]
    names: tuple[str, ...]


def rule(*names: str) -> Callable[[Callable[[Cluster], Iterator[Problem]]], Rule]:
    """Declare a function as a rule. No other registration is needed. It ends early if it reads an unusable variable."""
    return lambda check: Rule(check, names)


def host_rule(*names: str, groups: Sequence[str] = ()) -> Callable[[Callable[[ClusterHost], Iterator[Problem]]], Rule]:
    """Declare a rule that checks one host at a time, by default in all groups. Its problems are reported for that host."""

    def declare(check: Callable[[ClusterHost], Iterator[Problem]]) -> Rule:
        def check_hosts(cluster: Cluster) -> Iterator[Problem]:
            for host in cluster.list_hosts(*groups):
                yield from (replace(problem, hosts=(host.name,)) for problem in check(host))

        return Rule(check_hosts, names)

    return declare


def probed_host_rule(
    *names: str, groups: Sequence[str] = ()
) -> Callable[[Callable[[ClusterHost, HostFacts], Iterator[Problem]]], Rule]:
    """Declare a host_rule that also receives the host's facts, and skips hosts that have not been probed."""
    return lambda check: host_rule(*names, groups=groups)(
        lambda host: check(host, host.facts) if host.facts else iter(())
    )
