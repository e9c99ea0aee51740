# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rule for host names, variables and secret files that do not match their grammar. No I/O."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from itertools import chain

from ..grammar import definitions
from ..grammar.matching import Violation, find_violations
from ..model import role_specs
from ..model.cluster import Cluster
from ..model.settings import SYNTAX, Settings
from ..model.variables import VariableError
from .controller import is_secret_in_use
from .rule import Problem, rule


@rule("invalid_text")
def check_text_syntax(cluster: Cluster) -> Iterator[Problem]:
    """Reject text that a configuration file, a command or SQL could not represent."""
    for host in cluster.list_hosts():
        grammar = definitions.MEMBER if host.is_in_group("postgresql") else definitions.HOST
        files = (one for name, one in host.controller.invalid_secrets if is_secret_in_use(name, host, cluster))
        for one in chain(
            find_violations("inventory_hostname", host.name, grammar), find_variable_syntax_errors(host.settings), files
        ):
            yield Problem(one.place, one.found, one.expected, one.remedy, (host.name,))


def find_variable_syntax_errors(settings: Settings, prefixes: str | tuple[str, ...] = "") -> Iterator[Violation]:
    """Yield the violations in the inventory's variables that have one of the prefixes and can be evaluated."""
    # The default of cluster_zone is the inventory's `zone`.
    for name in sorted({*settings.variables.user_defined_names, "cluster_zone"}):
        if name.startswith(prefixes) and (syntax := SYNTAX.get(role_specs.ALIASES.get(name, name))):
            with contextlib.suppress(VariableError):
                yield from find_violations(name, settings.evaluate_variable(name), syntax)
