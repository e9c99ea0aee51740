# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of an adoption. `plan` is a member's plan, because the standalone host is not probed. No I/O."""

from __future__ import annotations

from typing import Any

from ..framework import StepHost, Task, Tasks, Values, step
from ..promote_cluster.steps import build_role_change_task

# A standby cluster whose creation was interrupted does not start at boot.
PRINT_IF_CREATED = """
if test -e /etc/patroni/config.yml &&
    { systemctl --quiet is-enabled patroni.service || ! grep --quiet '"standby_cluster": {' /etc/patroni/config.yml; }
then echo created; fi
"""


def _build_server_task(host: StepHost, plan: Values, state: str, **arguments: Any) -> Task:
    server = {
        "version": str(plan["platform"]["postgresql"]["version"]),
        "name": host.options["adopt_name"],
        "certificate": f"{host.plan['tls_dir']}/standalone.pem",
    }
    return Task("_postgresql_standalone", {**server, "state": state, **arguments})


@step("Check whether the cluster was created")
def detect_cluster(_host: StepHost) -> Tasks:
    """Return an empty `stdout` if it was not."""
    yield Task("ansible.builtin.command", {"argv": ["sh", "-c", PRINT_IF_CREATED]}, is_read_only=True)


@step("Find the Patroni leader")
def inspect_cluster(host: StepHost, **arguments: Any) -> Tasks:
    """Return the `leader` and the `members`."""
    yield Task("patroni_cluster_info", {**host.plan["patroni"]["connection"], "wait": 30, **arguments})


@step("Check whether the server was stopped for the cutover")
def inspect_server(host: StepHost, plan: Values) -> Tasks:
    """Return its `status`, and whether it is `adopted`."""
    yield _build_server_task(host, plan, "inspected")


@step("Read the glibc version")
def read_glibc_version(_host: StepHost) -> Tasks:
    """Text indexes depend on glibc collations, so index scans may miss rows under a different version."""
    yield Task("ansible.builtin.command", {"argv": ["getconf", "GNU_LIBC_VERSION"]}, is_read_only=True)


@step("Check that the server can be adopted")
def check_server(host: StepHost, plan: Values, glibc: str) -> Tasks:
    """Return its `port` and, if it is running, the `settings` in its configuration files."""
    settings = plan["patroni"]["dynamic"]["postgresql"]["parameters"]
    target = {"version": str(plan["platform"]["postgresql"]["version"]), "settings": settings, "glibc": glibc}
    yield _build_server_task(host, plan, "checked", target=target, accept=host.options["adopt_accept"])


@step("Issue a certificate for the standalone server from the cluster CA")
def issue_certificate(host: StepHost) -> Tasks:
    """The members verify the server that they replicate from."""
    names = [host.name, host.plan["address"]]
    certificate = {"service": "standalone", "common_name": host.name, "names": names, "owner": "postgres"}
    yield Task("_tls_files", {"certificates": [certificate]})


@step("Allow the cluster's hosts to replicate from the standalone server")
def allow_replication(host: StepHost, plan: Values) -> Tasks:
    """The server needs no restart."""
    networks, password = plan["patroni"]["member_networks"], host.plan["postgresql_replication_password"]
    yield _build_server_task(host, plan, "followable", followers=networks, password=password)


@step("Stop the standalone server after all WAL has been sent")
def stop_server(host: StepHost, plan: Values) -> Tasks:
    """Return the `position` of its shutdown checkpoint."""
    yield _build_server_task(host, plan, "stopped")


@step("Wait for the remaining WAL and promote the cluster")
def promote_after_replay(host: StepHost, checkpoint: str) -> Tasks:
    """Return a `problem` if the promotion was certainly not requested."""
    yield build_role_change_task(host, "primary", checkpoint=checkpoint, wait=30)


@step("Restart the standalone server")
def restart_server(host: StepHost, plan: Values) -> Tasks:
    """Roll the cutover back."""
    yield _build_server_task(host, plan, "started")
