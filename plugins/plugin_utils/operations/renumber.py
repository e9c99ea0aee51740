# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Determine which hosts renumber.yml moves and whether the move is safe. No I/O."""

from __future__ import annotations

from typing import Any

from .run import Run

PREFIX = "__renumber_"


def decide(run: Run, host: str) -> dict[str, Any]:
    """Return a host's registered address, a line for each host that moves, and any blocking problem."""
    probes = {name: run.of(name, "cluster_probe") for name in run.managed}
    new = {name: run.of(name, "cluster_plan")["address"] for name in run.managed if run.of(name, "cluster_plan")}
    former = {name: probes[name].get("address") or address for name, address in new.items()}
    moving = [name for name in new if new[name] != former[name]]
    problem = ""
    if len(new) < len(run.managed):
        problem = "Every member must be updated with the new addresses. Run the playbook on the whole inventory, without --limit."
    elif taken := [new[name] for name in moving if new[name] in former.values()]:
        problem = (
            f"{', '.join(taken)} previously belonged to another host, so cluster members could mistake one host for the other."
            " Move the hosts to unused addresses first, then to their final addresses."
        )
    return {
        "former": former[host],
        "moves": [f"{name}: {former[name]} -> {new[name]}" for name in moving],
        "problem": problem,
    }
