# SPDX-License-Identifier: Apache-2.0
"""Disturbances that must not cause a failover: busy cores, packet loss, and outages and stalls of one second."""

from __future__ import annotations

import contextlib
import os
import random
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable

from support.faults import injectors
from support.faults.targets import FaultTargets, Machine, run

PACKET_LOSS = 0.05
# The range of seconds between two disturbances.
PAUSES = (1.0, 4.0)
# Each script runs as one process, so that a busy machine prolongs the disturbance as little as possible.
OUTAGE = (
    "iptables -I INPUT -i eth0 -j DROP; iptables -I OUTPUT -o eth0 -j DROP; sleep 1;"
    " iptables -D INPUT -i eth0 -j DROP; iptables -D OUTPUT -o eth0 -j DROP"
)
STALL = "kill -STOP {0} || true; sleep 1; kill -CONT {0} || true"


def interrupt_network(machine: Machine) -> None:
    """Drop all of a host's packets for one second."""
    machine.run_in_network("sh", "-ec", OUTAGE)


def stall_agent(machine: Machine) -> None:
    """Stop the fencing agent for one second."""
    machine.shell(STALL.format(machine.read_main_pid("patroni-fencing")))


def stall_host(machine: Machine) -> None:
    """Stop all of a host's processes for one second."""
    # On a busy machine, runc gives up ("unable to freeze") if one process is not scheduled in time.
    pause = " || ".join([f"docker pause {machine.container}"] * 5)
    run("sh", "-ec", f"{pause}; sleep 1; docker unpause {machine.container}")


DISTURBANCES: tuple[Callable[[Machine], None], ...] = (interrupt_network, stall_agent, stall_host)


def disturb(lab: FaultTargets, seconds: float, chance: random.Random) -> Counter[str]:
    """Keep all cores busy and lose packets, and disturb random hosts for `seconds`. Return the number of disturbances by kind."""
    counts = Counter[str]()
    # The primary is chosen half of the time.
    machines = [*lab.machines.values(), lab.primary()]
    with contextlib.ExitStack() as stack:
        for _core in range(os.cpu_count() or 1):
            stack.callback(stack.enter_context(subprocess.Popen([sys.executable, "-c", "while True: pass"])).kill)
        for machine in lab.machines.values():
            stack.callback(injectors.drop_incoming_packets(machine, PACKET_LOSS).revert)
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            time.sleep(chance.uniform(*PAUSES))
            disturbance = chance.choice(DISTURBANCES)
            disturbance(chance.choice(machines))
            counts[disturbance.__name__] += 1
    return counts
