# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules for Patroni timings and cluster-wide variables. No I/O."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from ..model import role_specs
from ..model.cluster import Cluster, ClusterHost
from ..model.patroni import get_declared_timeouts
from ..model.schema import Document, to_integer
from ..model.settings import DECLARED, PORT_PREFIX
from ..model.variables import VariableError
from .rule import Problem, host_rule, rule

# Patroni silently raises lower values to these minimums (see the dynamic configuration validators in patroni/config.py).
MINIMUM = {"ttl": 20, "loop_wait": 1, "retry_timeout": 3}
MINIMUM_LEASE = 2


def find_patroni_timeout_errors(timing: Document) -> list[tuple[str, str, str]]:
    """Validate ttl, loop_wait and retry_timeout, given in seconds.

    Returns (name, found, allowed) for each error. An empty list means that Patroni uses the values unchanged.
    """
    read = {name: to_integer(timing.get(name)) for name in MINIMUM}
    values = {name: value for name, value in read.items() if value is not None}
    errors = [
        (name, str(timing.get(name)), f"a whole number of seconds, at least {least}")
        for name, least in MINIMUM.items()
        if name not in values or values[name] < least
    ]
    if len(values) < len(MINIMUM):
        return errors
    ttl, loop_wait, retry_timeout = (values[name] for name in ("ttl", "loop_wait", "retry_timeout"))
    if loop_wait + 2 * retry_timeout > ttl:
        errors.append(
            (
                "ttl",
                f"loop_wait {loop_wait} + 2 x retry_timeout {retry_timeout} = {loop_wait + 2 * retry_timeout}"
                f", more than ttl {ttl}",
                "loop_wait + 2 x retry_timeout <= ttl, so that the leader lock cannot expire while the primary is retrying",
            )
        )
    return errors


@host_rule("timing_profile", "timing_range", groups=["postgresql", "etcd", "balancer"])
def check_patroni_timeouts(host: ClusterHost) -> Iterator[Problem]:
    """Reject unknown timing profiles and values that Patroni would silently override."""
    profiles, profile = role_specs.load_timing_profiles(), host.settings.patroni_timing
    if profile not in profiles:
        remedy = "Choose one of these profiles. Each profile sets the Patroni, etcd and HAProxy timeouts."
        yield Problem("patroni_timing", repr(profile), ", ".join(profiles), remedy, rule="timing_profile")
        return
    for name, found, allowed in find_patroni_timeout_errors(get_declared_timeouts(host)):
        remedy = "Correct the value or use the profile defaults. Patroni silently overrides invalid values."
        yield Problem(f"{name} of patroni_timing {profile}", found, allowed, remedy, rule="timing_range")


@host_rule("primary_lease", groups=["postgresql"])
def check_primary_lease(host: ClusterHost) -> Iterator[Problem]:
    """Reject a lease that a few lost packets would expire, or that would outlast the leader lock."""
    if host.settings.patroni_timing not in role_specs.load_timing_profiles():
        return
    seconds, ttl = host.settings.patroni_primary_lease, to_integer(get_declared_timeouts(host)["ttl"]) or 0
    if seconds and ttl >= MINIMUM["ttl"] and not MINIMUM_LEASE <= seconds <= ttl / 2:
        yield Problem(
            subject="patroni_primary_lease",
            found=f"{seconds:g} seconds",
            allowed=f"{MINIMUM_LEASE} to {ttl / 2:g} seconds (half of ttl), or 0",
            remedy="Choose a value in this range, or set it to 0 to disable fast failover.",
        )


@rule("cluster_wide")
def check_cluster_wide_variables(cluster: Cluster) -> Iterator[Problem]:
    """Reject cluster-wide variables whose values differ between hosts."""
    ports = [name for name in role_specs.index_options_by_name() if name.startswith(PORT_PREFIX)]
    for variable in sorted([*ports, *(name for name, one in DECLARED.items() if one.is_cluster_wide)]):
        holders: dict[str, list[str]] = {}
        for host in cluster.list_hosts():
            with contextlib.suppress(VariableError):
                holders.setdefault(str(host.settings.evaluate_variable(variable)), []).append(host.name)
        if len(holders) > 1:
            found = "; ".join(f"{value or 'empty'} on {', '.join(names)}" for value, names in holders.items())
            yield Problem(
                subject=variable,
                found=found,
                allowed="the same value on all hosts",
                remedy="Set the variable only in group_vars/all.",
            )
