# SPDX-License-Identifier: Apache-2.0
"""An hour of planned work under a client raises no alert on a lab with HOLDFAST_MONITORING=1.

Playbooks keep most alerts quiet, so after each kind of work the test waits until they may speak again, and have had the time to.
"""

from __future__ import annotations

import itertools
import os
import time
from collections.abc import Callable

import newer_packages
from ansible_collections.holdfast.persistence.plugins.plugin_utils.monitoring.alerts import planned
from faults.alerts import CALM
from faults.lab import Lab as Victims
from faults.watch import Prometheus
from lab_access import Lab, eventually, patroni_leader
from sql_load import Load
from test_rotation import CERTIFICATES, PASSWORDS, play, rotate_passwords

MINUTES = int(os.environ.get("HOLDFAST_PLANNED_MINUTES", "60"))
SWITCHOVERS = int(os.environ.get("HOLDFAST_SWITCHOVERS", "20"))
# For so long a lost host, member, route or service has to last until its alert fires.
SPEAKING_SECONDS = 150


def switchovers(lab: Lab) -> None:
    """Let another member lead, again and again."""
    for _turn in range(SWITCHOVERS):
        before = patroni_leader(lab)
        play("playbooks/switchover.yml")
        assert patroni_leader(lab) != before


def update(lab: Lab) -> None:
    """Replace the packages of PostgreSQL, of the balancers and of Valkey."""
    containers = [host.backend.name for host in (*lab.hosts.values(), lab.backup)]
    major = lab.hosts["node1"].check_output("ls /usr/lib/postgresql")
    packages = [f"postgresql-{major}", "haproxy", "pgbouncer", "valkey-server", "valkey-tools"]
    newer_packages.offer(containers, packages, f"+holdfast{int(time.time())}")
    play("playbooks/update.yml")


def rotation(_lab: Lab) -> None:
    """Rotate certificates and passwords."""
    play(CERTIFICATES)
    rotate_passwords()
    play(PASSWORDS, "--extra-vars", "rotate_passwords_finish=true")


WORK: list[Callable[[Lab], None]] = [switchovers, update, rotation]


def test_planned_work_raises_no_alert(lab: Lab) -> None:
    prometheus, begun = Prometheus(Victims()), time.monotonic()
    assert eventually(prometheus.firing, lambda found: not found, CALM) == []
    raised = []
    with Load(lab, prepared=False, pause=0.1) as load:
        for turn, work in enumerate(itertools.cycle(WORK)):
            first = time.monotonic()
            if turn >= len(WORK) and first - begun > 60 * MINUTES:
                break
            work(lab)
            took = time.monotonic() - first
            assert eventually(lambda: prometheus.series(planned()), lambda found: not found, CALM) == []
            # No condition tells that nothing comes.
            time.sleep(SPEAKING_SECONDS)
            found = prometheus.begun(first)
            print(f"\n{work.__name__}: {took:.0f} s, watched for {time.monotonic() - first:.0f} s, alerts: {found}")
            raised += found
    print(f"{(time.monotonic() - begun) / 60:.0f} minutes, {load.transactions} transactions, {len(load.errors)} errors")
    assert raised == []
    assert (load.errors, load.lost()) == ([], 0)
