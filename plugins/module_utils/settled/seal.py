# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""What was seen of a host, the seal of a complete run on it, and when a host counts as settled. No I/O.

A seal is made where a complete run ended with what it had begun with: all tiers looked at that and found nothing to do. So what somebody
changes between a tier's look and the end of a run is never sealed.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

# By what it is, as people name it, the properties of each thing. The digest of a property that is long or secret begins with MARK.
Fields = Mapping[str, str]
Seen = Mapping[str, Fields]
MARK = "#"
DAY = 86400
UNSEALED = "no complete run has found everything in order yet"


@dataclass(frozen=True)
class Look:
    """What a host is like at one moment.

    open: what is to be done or waited for whatever a seal says, a sentence each.
    key: tells whether digests were made with the same secrets.
    """

    seen: Seen = field(default_factory=dict)
    open: tuple[str, ...] = ()
    key: str = ""

    @property
    def digest(self) -> str:
        """Return a text that two looks have in common if they saw the same."""
        return hashlib.sha256(json.dumps(self.seen, sort_keys=True).encode()).hexdigest()


@dataclass(frozen=True)
class Seal:
    """What a complete run left behind.

    run: what tells that run from others, the same on all its hosts. made, ends: seconds since the epoch; at the end something is due
    that the passing of time alone brings about, never where it is 0. key, seen: of the run's last look.
    """

    run: str
    made: float
    ends: float
    key: str
    seen: Seen

    def to_json(self) -> str:
        """Return the text of the seal's file."""
        return json.dumps(vars(self), sort_keys=True) + "\n"


def from_json(text: str) -> Seal | None:
    """Return the seal written as text, None where the text is none: then the next complete run makes one."""
    try:
        return Seal(**json.loads(text))
    except (TypeError, ValueError):
        return None


def reasons(seal: Seal | None, look: Look, now: float, days: float, started: float) -> Iterator[str]:
    """Yield why a host is not settled, a sentence each.

    Parameters: days, for how many a seal is good; now, and when the host has started, in seconds since the epoch.
    """
    if seal is None:
        yield UNSEALED
        return
    if seal.key != look.key:
        yield "the cluster has other secrets"
        return
    yield from differences(seal.seen, look.seen)
    yield from look.open
    if started > seal.made:
        # What running services had loaded before, nobody knows any more.
        yield "the host has started anew"
    # A clock that was set back makes no seal good for longer.
    if not seal.made <= now < seal.made + days * DAY:
        yield f"the last complete run that found everything in order is {days:g} days ago or more"
    elif 0 < seal.ends <= now:
        yield "a certificate is due for renewal"


def differences(before: Seen, now: Seen) -> Iterator[str]:
    """Yield what differs between two looks, a sentence for each thing, in the order of the second one."""
    for name in (*now, *(name for name in before if name not in now)):
        if name not in now:
            yield f"{name} is missing"
        elif name not in before:
            yield f"{name} is new"
        elif told := ", ".join(_changed(before[name], now[name])):
            yield f"{name} has {told}"


def _changed(before: Fields, now: Fields) -> Iterator[str]:
    for name in sorted({*before, *now}):
        old, new = before.get(name, ""), now.get(name, "")
        if old != new:
            yield f"other {name}" if MARK in old[:1] + new[:1] else f"{name} {new or 'none'}, before {old or 'none'}"


def is_proven(look: Look, begun: str, seal: Seal | None) -> bool:
    """Return whether a complete run that ends now has proven that nothing is left to do on a host.

    Parameters: look, at the end; begun, digest of the look at the beginning; seal, of an earlier run: what a run has mended is then as
    it was proven before, and needs no second proof.
    """
    known = {begun} if seal is None else {begun, Look(seal.seen).digest}
    return not look.open and look.digest in known


def verdict(looks: Mapping[str, Mapping[str, Any]], everything: bool) -> tuple[bool, str]:
    """Return whether a run has nothing to do, and what an operator reads about that; nothing where no host was asked.

    Parameters: looks, by host what the module settled returned, empty where it failed; everything, whether all tiers are asked for.
    Hosts for which the task was skipped are not ours.
    """
    looks = {host: look for host, look in looks.items() if not look.get("skipped")}
    if not any(look.get("seen", "unknown") or look["reasons"] for look in looks.values()):
        return False, ""
    runs = {look.get("run", "") for look in looks.values()}
    found = [f"{host}: {reason}" for host, look in looks.items() for reason in look.get("reasons", ["it did not tell"])]
    if everything:
        found = ["all tiers are asked for"]
    elif not found and len(runs) != 1:
        found = ["no complete run has found all hosts in order at once"]
    if found:
        more = f" (and {len(found) - 1} more)" if found[1:] else ""
        return False, f"{found[0]}{more}. The playbook goes through all tiers."
    made = {look["made"] for look in looks.values()}
    return True, (
        f"Nothing to do: {len(looks)} hosts are as the complete run of {min(made)} found them in order, and nothing else is asked for. "
        "To go through all tiers anyway, add -e site_all_tiers=true."
    )
