# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of a certificate rotation. No I/O."""

from __future__ import annotations

from ..framework import StepHost, Task, Tasks, step


@step("Update the TLS files on the controller for the current rotation step")
def start_rotation_step(_host: StepHost, rotation_step: str) -> Tasks:
    """The tls role then issues the certificates that the step requires."""
    yield Task("_tls_rotation", {"step": rotation_step})


@step("Query the etcd cluster")
def inspect_etcd(host: StepHost) -> Tasks:
    """Return the `cluster` with its `leader`."""
    yield Task("etcd_cluster_info", {**host.plan["etcd"]["connection"], "wait_timeout": 30})


@step("Record that all hosts have completed the rotation step")
def mark_rotation_step_verified(_host: StepHost, rotation_step: str) -> Tasks:
    """The next step discards what this one kept, so it requires this record. An interrupted run therefore locks out no host."""
    yield Task("_tls_rotation", {"step": rotation_step, "verified": True})
