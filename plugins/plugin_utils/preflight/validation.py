# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Apply all rules to an inventory and format the results. No I/O."""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace

from ...module_utils.formatting import format_count
from ...module_utils.health import FAILOVER_HOSTS
from ..model import role_specs
from ..model.cluster import Cluster
from ..model.variables import VariableError
from . import (
    applications,
    backup,
    certificates,
    clock,
    controller,
    data_dirs,
    extensions,
    groups,
    hosts,
    monitoring,
    network,
    packages,
    postgresql,
    slots,
    text,
    timings,
    users,
    valkey,
    variables,
)
from .rule import Problem, Rule, format_hosts

# Listed in the order in which an operator would fix an inventory: groups, names, values, network, components, hosts.
_RULE_MODULES = (
    groups,
    variables,
    text,
    controller,
    certificates,
    timings,
    network,
    valkey,
    users,
    postgresql,
    extensions,
    slots,
    applications,
    backup,
    monitoring,
    clock,
    hosts,
    data_dirs,
    packages,
)
RULES: tuple[Rule, ...] = tuple(
    value for module in _RULE_MODULES for value in vars(module).values() if isinstance(value, Rule)
)

# Rules that removing a host may violate. They check groups and declared values rather than the machines.
TOPOLOGY_RULES: tuple[Rule, ...] = (
    groups.check_group_dependencies,
    groups.check_etcd_member_count,
    network.check_vip,
    valkey.check_cluster_topology,
    valkey.check_replication_mode,
    valkey.check_mode_and_ports_unchanged,
    backup.check_repositories,
)


# All rule names accepted by `preflight_skip_rules`. host_unreachable is reported for hosts that could not be probed.
RULE_NAMES = tuple(sorted(frozenset({"host_unreachable"}).union(*(rule.names for rule in RULES))))


@dataclass(frozen=True)
class PreflightResult:
    """The preflight result. Problems stop the run and warnings do not. accepted contains the violations of skipped rules."""

    problems: tuple[Problem, ...]
    warnings: tuple[Problem, ...]
    accepted: tuple[Problem, ...]


def run_preflight(cluster: Cluster, skip: Iterable[str] = (), more: Iterable[Problem] = ()) -> PreflightResult:
    """Apply all rules.

    skip lists the rules whose problems are moved to `accepted`. more contains problems detected elsewhere.
    An unknown name in skip is itself reported, so that a misspelling does not go unnoticed.
    """
    skipped = frozenset(skip)
    found, unusable = _apply_rules(RULES, cluster)
    found = [*more, *_check_skipped_rule_names(skipped), *found, *_report_invalid_variables(unusable, found)]
    merged = merge_problems(found)
    kept = _drop_duplicate_problems([problem for problem in merged if problem.rule not in skipped])
    return PreflightResult(
        problems=tuple(problem for problem in kept if not problem.warning),
        warnings=tuple(problem for problem in kept if problem.warning),
        accepted=tuple(problem for problem in merged if problem.rule in skipped),
    )


def _apply_rules(rules: Iterable[Rule], cluster: Cluster) -> tuple[list[Problem], list[VariableError]]:
    """Return the problems, and the errors of the variables at which rules had to stop."""
    problems: list[Problem] = []
    errors = []
    for one in rules:
        try:
            problems.extend(replace(found, rule=found.rule or one.names[0]) for found in one.check(cluster))
        except VariableError as error:
            errors.append(error)
    return problems, errors


def _report_invalid_variables(errors: list[VariableError], problems: list[Problem]) -> Iterator[Problem]:
    """Report the variables that stopped a rule, unless another rule has. Otherwise, a rule could be skipped unnoticed."""
    subjects = {re.split(r"[.[]", problem.subject)[0] for problem in problems if not problem.warning}
    reported = {role_specs.ALIASES.get(subject, subject) for subject in subjects}
    for error in (error for error in errors if error.name not in reported):
        yield Problem(
            error.name, error.reason, "a value of the documented type", "Correct the variable.", rule="bad_value"
        )


def _drop_duplicate_problems(problems: list[Problem]) -> list[Problem]:
    """Keep one problem for a value that violates both its grammar and another rule: the more precise one, or else the other rule's."""
    names = text.check_text_syntax.names
    others = {one.subject for one in problems if one.rule not in names and not one.warning}
    invalid = [one for one in problems if one.rule in names and one.subject not in others]

    def has_more_specific(problem: Problem) -> bool:
        return any(one.subject.startswith((f"{problem.subject}[", f"{problem.subject}.")) for one in invalid)

    return [one for one in problems if (one in invalid if one.rule in names else not has_more_specific(one))]


def validate_host_removal(
    cluster: Cluster, leaving: str, left_groups: Iterable[str], skip: Iterable[str] = ()
) -> PreflightResult:
    """Validate the inventory as it would be after removing a host from some groups.

    leaving is the host name and left_groups lists the groups. See run_preflight() for skip. Rules that the inventory already violates
    do not block the removal.
    """
    before = {problem.rule for problem in _apply_rules(TOPOLOGY_RULES, cluster)[0] if not problem.warning}
    remaining = {group: [name for name in cluster.list_host_names(group) if name != leaving] for group in left_groups}
    found = merge_problems(_apply_rules(TOPOLOGY_RULES, cluster.replace_groups({**cluster.groups, **remaining}))[0])
    broken = [problem for problem in found if not problem.warning and problem.rule not in before]
    # A small cluster is valid, but a removal must not create one unnoticed.
    if not broken and 0 < (left := len(remaining.get("valkey", ()))) < FAILOVER_HOSTS:
        allowed, remedy = f"at least {FAILOVER_HOSTS} hosts", "Add another host to the valkey group first."
        hosts = f"{format_count(left, 'host')}, without automatic failover"
        broken = [Problem("group valkey", hosts, allowed, remedy, rule="valkey_majority")]
    skipped = frozenset(skip)
    return PreflightResult(
        problems=tuple(problem for problem in broken if problem.rule not in skipped),
        warnings=tuple(problem for problem in found if problem.warning),
        accepted=tuple(problem for problem in broken if problem.rule in skipped),
    )


def merge_problems(problems: Iterable[Problem]) -> list[Problem]:
    """Merge problems that differ only in their hosts, in order of first appearance."""
    joined: dict[Problem, list[str]] = {}
    for problem in problems:
        names = joined.setdefault(replace(problem, hosts=()), [])
        names.extend(name for name in problem.hosts if name not in names)
    return [replace(problem, hosts=tuple(names)) for problem, names in joined.items()]


def _check_skipped_rule_names(skipped: frozenset[str]) -> Iterator[Problem]:
    for name in sorted(skipped - set(RULE_NAMES)):
        close = difflib.get_close_matches(name, RULE_NAMES, n=1, cutoff=0.5)
        yield Problem(
            rule="bad_value",
            subject="preflight_skip_rules",
            found=f"the unknown rule {name}",
            allowed=", ".join(RULE_NAMES),
            remedy=f"Change it to {close[0]}." if close else "Remove it.",
        )


def format_problems(problems: Iterable[Problem]) -> str:
    """Format problems as a numbered list, each with a heading and three labeled lines."""
    lines = []
    for number, problem in enumerate(problems, start=1):
        lines += [
            f"{number:>3}. " + f"{problem.location} [{problem.rule}]".lstrip(),
            f"     Found:    {problem.found}",
            f"     Expected: {problem.allowed}",
            f"     Remedy:   {problem.remedy}",
        ]
    return "\n".join(lines)


def format_warning(problem: Problem) -> str:
    """Format a problem as sentences on one line, for an Ansible warning."""
    subject = f" with {problem.subject}" if problem.subject else ""
    names = f" on {format_hosts(problem.hosts)}" if problem.hosts else ""
    found = f"Preflight found a problem{subject}{names}: {problem.found}"
    return f"{found}. Expected {problem.allowed}. {problem.remedy} [{problem.rule}]"
