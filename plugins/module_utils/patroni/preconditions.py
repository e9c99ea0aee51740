# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The preconditions for stopping, restarting or promoting a PostgreSQL member. No I/O.

check.yml reports a violation as a finding. A playbook names its action and fails on the findings that block this action.
Replication health is not listed, because it is transient: operations wait for it with cluster.list_unmet_expectations.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ..health import Finding
from .cluster import PatroniCluster

# reconfigure: change or replace what Patroni runs, possibly to repair the cluster. renumber: the same, while etcd may be unreachable.
# stop: stop a member for good. restart: stop members that must start again. roll: restart all members, with a switchover.
# switchover: promote a replica. promote: promote the leader of a standby cluster.
ACTIONS = ("reconfigure", "renumber", "stop", "restart", "roll", "switchover", "promote")
_PLANNED = ("stop", "restart", "roll", "switchover", "promote")


@dataclass(frozen=True)
class Precondition:
    """The summary of a violation, and the actions that it blocks."""

    summary: str
    blocks: Sequence[str]


# By rule ID. The etcd rules are evaluated in etcd/cluster.py, and operation_unfinished in status/unfinished_operations.py.
PRECONDITIONS = {
    # A restarted Patroni waits indefinitely for an etcd that rejects writes.
    "etcd_alarm": Precondition("etcd has an active alarm", ACTIONS),
    "etcd_quorum": Precondition("etcd has no quorum", _PLANNED),
    # A paused Patroni neither stops nor starts PostgreSQL, and promotes no replica (docs/pause.rst).
    "automatic_failover": Precondition("Patroni is paused", (*_PLANNED, "renumber")),
    "scheduled_action": Precondition("Patroni has a scheduled action", (*_PLANNED, "renumber")),
    # Finishing the operation may require the removal of a failed member.
    "operation_unfinished": Precondition("Another operation must finish first", ("restart", "roll", "switchover")),
    # A switchover is the way to leave a broken primary, so it only excludes the affected candidates.
    "startup_requirement": Precondition("PostgreSQL cannot start on a member", ("restart", "roll")),
    "data_requirement": Precondition("The next primary could not serve the data", ("roll", "promote")),
}
REMEDIES = {
    "automatic_failover": "Run patronictl resume when maintenance is complete. Automatic failover is disabled until then.",
    "scheduled_action": "Wait for it, or cancel it with patronictl flush.",
}

_INSTALL = (
    "Run site.yml to install the declared packages. If it was installed by hand, first declare the extension in "
    "patroni_databases or add its package to host_packages_extra."
)
# The description and the remedy for each kind of requirement; see postgresql/requirements.py.
_KINDS = {
    "configuration": (
        "a valid configuration",
        "Correct the setting in the inventory or in that file, and run site.yml.",
    ),
    "preload": ("the preloaded library", f"{_INSTALL} If it is not needed, remove it from the setting."),
    "tablespace": ("the tablespace directory", "Mount or create the directory, owned by postgres."),
    "library": ("the library", _INSTALL),
    "extension": ("the extension", _INSTALL),
    "version": ("the extension version", "Upgrade its package on this host with update.yml or apt."),
    "loaded": ("the shared_preload_libraries entry", "Declare the extension, then run site.yml and update.yml."),
    "locale": (
        "the locale",
        "Generate it with locale-gen, or add locales-all to host_packages_extra and run site.yml.",
    ),
    "dictionary": (
        "the text search file",
        "Install its package, or copy it from the primary's tsearch_data directory.",
    ),
}
STARTUP_KINDS = ("configuration", "preload", "tablespace")
# update.yml repairs these, so they do not block it.
_UPDATED_KINDS = ("version", "loaded")

# The result of check_host_requirements for each member that responded.
RequirementsByMember = Mapping[str, Mapping[str, Any]]


def check_paused_or_scheduled(cluster: PatroniCluster) -> Iterator[Finding]:
    """Yield a finding if Patroni is paused, and one for each scheduled switchover or restart."""
    if cluster.paused:
        rule = "automatic_failover"
        yield Finding(rule, "warning", "Patroni", "paused (maintenance mode)", "not paused", REMEDIES[rule])
    scheduled = [("Patroni", "switchover", cluster.scheduled_switchover.get("at"))]
    scheduled += [(member.name, "restart", member.scheduled_restart) for member in cluster.members]
    for where, action, time in scheduled:
        if time:
            rule, found = "scheduled_action", f"a {action} is scheduled for {time}"
            yield Finding(rule, "warning", where, found, "no scheduled action", REMEDIES[rule])


def describe_violation(finding: Finding) -> str:
    """Return the error message for a violated precondition, without a final period."""
    summary = PRECONDITIONS[finding.rule].summary
    return f"{summary} ({finding.where}: {finding.found}). {finding.remedy.removesuffix('.')}"


def find_primary_or_running_member(members: RequirementsByMember) -> str:
    """Return the member that defines the requirements: the primary, else any running member, else an empty string."""
    running = [name for name, one in members.items() if one["is_running"]]
    return next((name for name in running if members[name]["is_primary"]), running[0] if running else "")


def find_unverified_requirements(members: RequirementsByMember, name: str) -> list[Mapping[str, str]]:
    """Return the primary's requirements that a member did not find in its own catalogs, for example because it is down."""
    reference = find_primary_or_running_member(members)
    if not reference or name not in members:
        return []
    verified = {_get_requirement_key(one) for one in members[name]["required"]}
    return [one for one in members[reference]["required"] if _get_requirement_key(one) not in verified]


def check_member_requirements(members: RequirementsByMember) -> Iterator[Finding]:
    """Yield a finding for everything that a member lacks, and for each database that could not be inspected."""
    for name, member in members.items():
        for one in _omit_duplicate_libraries(member["missing"]):
            # An object that works nowhere is probably a leftover, unless a whole extension is missing.
            is_everywhere = all(
                _get_requirement_key(one) in map(_get_requirement_key, other["missing"]) for other in members.values()
            )
            yield _build_requirement_finding(
                name, one, "warning" if is_everywhere and one["kind"] != "extension" else "critical"
            )
        for error in member["errors"]:
            yield Finding("data_requirement", "warning", name, error, "readable catalogs", "Rerun check.yml.")


def find_unpromotable_members(members: RequirementsByMember, ignored_kinds: Collection[str] = ()) -> dict[str, str]:
    """Return the reason and the remedy for each member that lacks something that the primary has."""
    reference = find_primary_or_running_member(members)
    shared = {_get_requirement_key(one) for one in members[reference]["missing"]} if reference else set()
    reasons = {}
    for name, member in members.items():
        own = [
            one
            for one in member["missing"]
            if _get_requirement_key(one) not in shared and one["kind"] not in ignored_kinds
        ]
        if findings := [_build_requirement_finding(name, one) for one in _omit_duplicate_libraries(own)]:
            remedies = " ".join(dict.fromkeys(one.remedy for one in findings)).removesuffix(".")
            reasons[name] = f"{', and '.join(one.found for one in findings)}. {remedies}"
    return reasons


def list_blocking_rule_ids(action: str) -> list[str]:
    """Return the IDs of the rules that can block an action."""
    return [rule for rule, precondition in PRECONDITIONS.items() if action in precondition.blocks]


def list_blocking_violations(
    action: str, findings: Sequence[Finding], cluster: PatroniCluster, members: RequirementsByMember
) -> list[str]:
    """Return a message for each violation that blocks an action. `findings` are those of all rules except the requirements."""
    rules = list_blocking_rule_ids(action)
    blocking = [*findings, *(one for one in check_member_requirements(members) if one.rule == "startup_requirement")]
    problems = [describe_violation(one) for one in blocking if one.rule in rules]
    if "data_requirement" not in rules:
        return problems
    summary, leader = PRECONDITIONS["data_requirement"].summary, cluster.leader.name if cluster.leader else ""
    if action == "promote":
        # The primary is at another site, so the leader is compared with its own catalogs.
        missing = members[leader]["missing"] if cluster.is_standby and leader in members else ()
        problems += [
            describe_violation(_build_requirement_finding(leader, one)) for one in _omit_duplicate_libraries(missing)
        ]
        return problems
    reasons = find_unpromotable_members(members, _UPDATED_KINDS)
    candidates = [member.name for member in cluster.replicas if member.is_promotable]
    if all(name in reasons for name in candidates):
        problems += [f"{summary}: {name} {reasons[name]}" for name in candidates]
    return problems


def _get_requirement_key(requirement: Mapping[str, str]) -> tuple[str, str]:
    return requirement["kind"], requirement["name"]


def _omit_duplicate_libraries(missing: Sequence[Mapping[str, str]]) -> list[Mapping[str, str]]:
    """Omit the libraries that are also reported as preloaded."""
    preloaded = {one["name"] for one in missing if one["kind"] == "preload"}
    return [one for one in missing if one["kind"] != "library" or one["name"] not in preloaded]


def _build_requirement_finding(member: str, requirement: Mapping[str, str], severity: str = "critical") -> Finding:
    description, remedy = _KINDS[requirement["kind"]]
    found = f"lacks {description} {requirement['name']} ({requirement['source']})"
    if requirement["kind"] in STARTUP_KINDS:
        return Finding("startup_requirement", "critical", member, found, "all that PostgreSQL needs to start", remedy)
    return Finding("data_requirement", severity, member, found, "all that the primary's data needs", remedy)
