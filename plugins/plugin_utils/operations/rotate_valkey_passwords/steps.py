# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of a rotation of the Valkey passwords. No I/O."""

from __future__ import annotations

from ..framework import StepHost, Task, Tasks, step


@step("Log in to every instance with the current password")
def verify_logins(host: StepHost) -> Tasks:
    """Also fail if a replica is not connected to its primary."""
    valkey = host.plan["valkey"]
    yield Task(
        "valkey_replication_check", {**valkey["connection"], "nodes": valkey["nodes"], "replicas": valkey["replicas"]}
    )
