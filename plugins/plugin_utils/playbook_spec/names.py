# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Validate the variable names and tags passed to a playbook. No I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from ..preflight.variables import find_similar_name
from .specification import HELP, PlaybookSpec, collect_playbook_options

# Minimum similarity for treating a name as a misspelling of a known one. A single missing, extra or wrong letter
# in the shortest known name scores 0.9.
_TYPO_SIMILARITY = 0.88
_BUILTIN_TAGS = frozenset({"all", "always", "never", "tagged", "untagged"})
# The groups targeted by each tag. All other tags apply to every host.
_GROUPS_BY_TAG = {
    "backup": ("backup", "postgresql"),
    "balancer": ("balancer",),
    "etcd": ("etcd",),
    "haproxy": ("balancer",),
    "patroni": ("postgresql",),
    "pgbackrest": ("backup", "postgresql"),
    "pgbouncer": ("balancer",),
    "postgresql": ("postgresql",),
    "valkey": ("valkey",),
}
_CUSTOM_VARIABLE_HINT = "list it in preflight_extra_variables if it is a custom variable"


def check_variable_names(
    given: Collection[str],
    invoked: Collection[str],
    specs: Mapping[str, PlaybookSpec],
    role_options: Mapping[str, Collection[str]],
    custom: Collection[str],
) -> Iterator[str]:
    """Yield an error message for each variable that the playbook does not accept.

    given: the names in `--extra-vars`. invoked: the invoked playbooks, empty if an external playbook imports ours.
    specs: all playbook specifications. role_options: the variables declared by each role. custom: the operator's custom variables.
    """
    options = {name for playbook in invoked or specs for name in collect_playbook_options(playbook, specs)} | {HELP}
    elsewhere = {name: playbook for playbook, spec in specs.items() for name in spec.options}
    declared = {name for names in role_options.values() for name in names}
    prefixes = (
        *(f"{role}_" for role in role_options),
        *sorted({f"{name.split('_')[0]}_" for name in options - {HELP}}),
    )
    for name in sorted(set(given) - options - declared - set(custom)):
        if name.startswith("ansible_"):
            continue
        if name in elsewhere:
            yield f"{name} applies only to {elsewhere[name]}.yml and has no effect here. Remove it"
        else:
            yield from _describe_unknown_variable(name, options | declared | elsewhere.keys(), prefixes)


def check_tag_names(
    given: Collection[str], invoked: Collection[str], specs: Mapping[str, PlaybookSpec]
) -> Iterator[str]:
    """Yield an error message for each tag that matches no play.

    given lists the values of `--tags` and `--skip-tags`. See check_variable_names() for invoked and specs.
    """
    if not invoked:
        return
    known = sorted({tag for playbook in invoked for tag in specs[playbook].tags})
    for tag in sorted(set(given) - set(known) - _BUILTIN_TAGS):
        yield f"Unknown tag {tag}. Available tags: {', '.join(known) or 'none'}"


def check_required_groups(
    spec: PlaybookSpec, hosts: Collection[str], groups: Mapping[str, Collection[str]]
) -> Iterator[str]:
    """Yield an error message for each required group that has no hosts in this run.

    hosts lists the hosts matched by --limit. groups maps each inventory group to its hosts.
    """
    for alternatives in spec.required_groups:
        yield from _check_groups_have_hosts(alternatives, f"{spec.playbook}.yml", hosts, groups)


def check_tags_match_hosts(
    given: Collection[str], hosts: Collection[str], groups: Mapping[str, Collection[str]]
) -> Iterator[str]:
    """Yield an error message for each requested tag whose plays match no hosts.

    given lists the values of `--tags`. See check_required_groups() for hosts and groups.
    """
    for tag in sorted(set(given) & _GROUPS_BY_TAG.keys()):
        yield from _check_groups_have_hosts(_GROUPS_BY_TAG[tag], f"--tags {tag}", hosts, groups)


def _check_groups_have_hosts(
    names: Collection[str], request: str, hosts: Collection[str], groups: Mapping[str, Collection[str]]
) -> Iterator[str]:
    members = {host for name in names for host in groups.get(name, ())}
    if members.isdisjoint(hosts):
        outside = " included in --limit and not listed in cluster_hosts_down" if members else ""
        hint = (
            ". To use a PostgreSQL host instead, see docs/small_clusters.md"
            if [*names] == ["backup"] and not members
            else ""
        )
        yield f"The {' or '.join(names)} group has no hosts{outside}, so {request} would do nothing{hint}"


def check_target_host(
    spec: PlaybookSpec, host: str, tags: Collection[str], groups: Mapping[str, Collection[str]]
) -> Iterator[str]:
    """Yield an error message if the target host is unknown or none of the requested tags apply to it."""
    if host not in groups["all"]:
        yield f"{spec.target['option']} is '{host}'. Choose from {', '.join(sorted(groups['all']))}"
        return
    own = sorted(
        {tag for group, listed in spec.target["tags"].items() if host in groups.get(group, ()) for tag in listed}
    )
    if {"all", *own}.isdisjoint(tags):
        yield f"--tags {','.join(tags)} does not apply to {host}. Valid tags: {', '.join(own)}"


def _describe_unknown_variable(name: str, known: Collection[str], prefixes: tuple[str, ...]) -> Iterator[str]:
    with_prefix = name.startswith(prefixes)
    suggestion = find_similar_name(name, known, 0.6 if with_prefix else _TYPO_SIMILARITY)
    if suggestion:
        yield f"Unknown variable {name}. Did you mean {suggestion}? Correct the name, or {_CUSTOM_VARIABLE_HINT}"
    elif with_prefix:
        yield f"Unknown variable {name}. Remove it, or {_CUSTOM_VARIABLE_HINT}"
