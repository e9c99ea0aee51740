# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Whom status.yml, check.yml and report.yml ask which questions. No I/O."""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping, Sequence

# What every host tells of itself, and what one host of a group tells of the whole.
OWN = ("host", "served", "haproxy", "pgbouncer", "backup", "queries", "tuning")
WHOLE = {"patroni": "postgresql", "routes": "postgresql", "etcd": "etcd", "valkey": "valkey"}
# The same for those who ask whether every rule holds.
OWN_RULES = ("programs", "clients", "member")
WHOLE_RULES = {"replication": "postgresql", "shards": "valkey", "trends": "monitoring"}


def questions(
    host: str, groups: Mapping[str, Sequence[str]], rules: bool, silent: Collection[str] | None = None
) -> list[str]:
    """Return what a host is asked, by the names of status.questions.

    Parameters: groups, their hosts that are asked at all; silent, hosts that did not answer, where it is asked a second time: only for
    what they were to tell of the whole.
    """
    whole = {**WHOLE, **WHOLE_RULES} if rules else WHOLE
    first = {question: next(iter(groups.get(group, ())), "") for question, group in whole.items()}
    if silent is None:
        return [*OWN, *(OWN_RULES if rules else ()), *(question for question in whole if first[question] == host)]
    left = [question for question in whole if first[question] in silent]
    return [each for each in left if host == next((one for one in groups[whole[each]] if one not in silent), "")]


def single_query(name: str, /, **options: object) -> dict[str, str]:
    """Return the arguments with which the module `_status` runs one query on its own host."""
    return {"questions": json.dumps({name: {"candidates": [{}], "options": options}})}
