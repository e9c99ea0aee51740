# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order in which update.yml updates the balancers. No I/O."""

from __future__ import annotations

from typing import Any

from .run import Run

PREFIX = "__balancer_"


def decide(run: Run, host: str) -> dict[str, Any]:
    """Return the outdated balancers in order, and those that held the virtual IP address at the start.

    The holder comes last, so that the address moves only once, and to an updated balancer.
    """
    vip = run.of(host, "cluster_plan")["vip"]
    holders = [name for name in run.balancers if vip in run.of(name, "host").get("addresses", ())]
    outdated = [name for name in run.balancers if run.of(name, "status").get("reasons")]
    return {"order": sorted(outdated, key=holders.__contains__), "holders": holders}
