# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Playbook specifications: options and included playbooks. No I/O."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from ...module_utils.errors import OperationError
from .host_policy import HostPolicy

# Accepted by every playbook.
HELP = "help"


@dataclass(frozen=True)
class ValidationPolicy:
    """What _common/validate.yml does for a playbook, from the `validation` key of its specification.

    written_prefixes selects the role variables that the playbook writes to files or servers without a preflight. The others are not
    checked, because playbooks such as switchover.yml must work in an emergency whatever the inventory contains.
    resolves_later is true if a preflight must see the inventory first, or if the playbook gathers facts before it needs the model.
    identity_checks lists checks of _verify_cluster_identity.
    secret_store is `controller` if no host is contacted, and `rebuild` if copies whose passphrase is lost are ignored.
    """

    written_prefixes: Sequence[str] = ()
    resolves_later: bool = False
    identity_checks: Sequence[str] = ("same_peers",)
    secret_store: str = "hosts"


@dataclass(frozen=True)
class PlaybookSpec:
    """A playbook specification, loaded from playbooks/specs/.

    An option may be omitted unless it is `required`. In each entry of required_groups, at least one group must have hosts. For a
    single-host playbook, target contains the `option` that selects the host, the `tags` that apply to each group, and
    optionally the `dead_option` that declares the host lost.
    variants overrides `needs` and `hosts` when an `option` has a particular `value`. advice is printed after a run that made changes.
    """

    playbook: str
    summary: str
    description: tuple[str, ...]
    options: Mapping[str, Mapping[str, Any]]
    includes: tuple[str, ...]
    tags: frozenset[str]
    required_groups: tuple[tuple[str, ...], ...]
    target: Mapping[str, Any]
    hosts: HostPolicy
    variants: tuple[Mapping[str, Any], ...] = ()
    validation: ValidationPolicy = field(default_factory=ValidationPolicy)
    advice: str = ""


def parse_spec(playbook: str, content: Mapping[str, Any]) -> PlaybookSpec:
    """Return a playbook's specification.

    playbook is the name without directory or extension. content is the parsed specification file.
    """
    main = content["argument_specs"]["main"]
    return PlaybookSpec(
        playbook=playbook,
        summary=main["short_description"],
        description=tuple(main["description"]),
        options=main["options"],
        includes=tuple(content.get("includes", ())),
        tags=frozenset(content.get("tags", ())),
        required_groups=tuple(map(tuple, content.get("needs", ()))),
        target=content.get("target", {}),
        hosts=HostPolicy(**content.get("hosts", {})),
        variants=tuple(content.get("variants", ())),
        validation=ValidationPolicy(**content.get("validation", {})),
        advice=content.get("advice", ""),
    )


def collect_playbook_options(playbook: str, specs: Mapping[str, PlaybookSpec]) -> dict[str, Mapping[str, Any]]:
    """Return a playbook's options by name, followed by those of the playbooks it includes."""
    own = specs[playbook]
    options = dict(own.options)
    for name in own.includes:
        for option, specification in specs[name].options.items():
            options.setdefault(option, specification)
    return options


def select_spec_for_options(
    playbook: str, specs: Mapping[str, PlaybookSpec], chosen: Mapping[str, Any]
) -> PlaybookSpec:
    """Return a playbook's specification for the chosen options. Raises OperationError if they would repurpose an included one."""
    for name in (*specs[playbook].includes, playbook):
        for one in (one for one in specs[name].variants if chosen.get(one["option"]) == one["value"]):
            if name != playbook:
                raise OperationError(f"{one['option']}={one['value']} applies only to {name}.yml", "Remove it")
            return replace(
                specs[name], required_groups=tuple(map(tuple, one["needs"])), hosts=HostPolicy(**one["hosts"])
            )
    return specs[playbook]
