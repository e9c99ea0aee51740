# SPDX-License-Identifier: Apache-2.0
"""Inject, confirm and revert real host faults: signals, host failures, network partitions and full disks."""

from __future__ import annotations

import itertools
import re
import time
from collections.abc import Callable
from dataclasses import dataclass

from support import APT_INSTALL
from support.disks import power_off, power_on
from support.faults.targets import FaultTargets, LabError, Machine, run, wait_until_clear

CHAIN = "holdfast-faults"
NUMBERS = itertools.count(1)
ETCD_PORTS = "2379,2380"
ASIDE = "/run/holdfast-faults"
FAKED = "/run/holdfast-clock"
# The units that run with a fake clock. PostgreSQL inherits it from Patroni.
CLOCKED = ("patroni", "patroni-guard", "patroni-fencing")


@dataclass(frozen=True)
class InjectedFault:
    """An injected fault.

    target: the location of the fault.
    happened: returns an empty string once the fault has taken effect.
    heal: reverts the fault.
    begun: the injection time for faults that need preparation, or 0 for immediate faults.
    """

    target: str
    confirm: Callable[[], str]
    revert: Callable[[], None]
    begun: float = 0.0


def do_nothing() -> None:
    """Do nothing, because the failed component must recover automatically."""


# Processes


def _kill(machine: Machine, process: int, what: str, signal: str = "KILL") -> InjectedFault:
    if not process:
        raise LabError(f"{what} does not run on {machine.name}")
    started = _read_start_time(machine, process)
    machine.shell(f"kill -{signal} {process}")

    def happened() -> str:
        if signal == "STOP":
            state = machine.try_shell(f"cut -d' ' -f3 /proc/{process}/stat")
            return "" if state == "T" else f"{what} is in state {state}"
        return f"{what} still runs" if _read_start_time(machine, process) == started else ""

    def revert() -> None:
        if signal == "STOP" and _read_start_time(machine, process) == started:
            # The guard may have just killed the process.
            machine.shell(f"kill -CONT {process} || ! kill -0 {process}")

    return InjectedFault(machine.name, happened, revert)


def _read_start_time(machine: Machine, process: int) -> str:
    """Return a process's start time, which is used to detect PID reuse."""
    return machine.try_shell(f"cut -d' ' -f22 /proc/{process}/stat")


def signal_postmaster(signal: str) -> Callable[[FaultTargets], InjectedFault]:
    """Signal the primary's postmaster."""

    def strike(lab: FaultTargets) -> InjectedFault:
        machine = lab.primary()
        return _kill(machine, machine.read_postmaster_pid(), "the postmaster", signal)

    return strike


def signal_replica_postmaster(signal: str) -> Callable[[FaultTargets], InjectedFault]:
    """Signal a replica's postmaster."""

    def strike(lab: FaultTargets) -> InjectedFault:
        machine = lab.replica()
        return _kill(machine, machine.read_postmaster_pid(), "the replica's postmaster", signal)

    return strike


def signal_service(
    unit: str, where: Callable[[FaultTargets], Machine], signal: str
) -> Callable[[FaultTargets], InjectedFault]:
    """Signal the main process of a unit."""

    def strike(lab: FaultTargets) -> InjectedFault:
        machine = where(lab)
        return _kill(machine, machine.read_main_pid(unit), unit, signal)

    return strike


def signal_valkey_server(role: str, signal: str) -> Callable[[FaultTargets], InjectedFault]:
    """Signal a Valkey server that has the given role."""

    def strike(lab: FaultTargets) -> InjectedFault:
        machine, port = lab.find_valkey_instance(role)
        unit = f"valkey-server@{port}"
        return _kill(machine, machine.read_main_pid(unit), unit, signal)

    return strike


def kill_valkey_primary(lab: FaultTargets) -> InjectedFault:
    """Kill a Valkey primary and keep it down: its replica has to take over."""
    machine, port = lab.find_valkey_instance("master")
    unit = f"valkey-server@{port}"
    machine.shell(f"systemctl kill --signal KILL {unit}; systemctl stop {unit}")
    begun = time.monotonic()

    def happened() -> str:
        return "" if machine.try_shell(f"systemctl is-active {unit}") != "active" else f"{unit} runs"

    return InjectedFault(machine.name, happened, lambda: _start(machine, unit), begun)


def _start(machine: Machine, unit: str) -> None:
    machine.shell(f"systemctl start --no-block {unit}")


def find_vip_holder(lab: FaultTargets) -> Machine:
    """Return the host that holds the virtual IP."""
    machine = lab.balancer()
    if machine is None:
        raise LabError("no host holds the virtual IP")
    return machine


# Hosts


def stop_host(action: str, where: Callable[[FaultTargets], Machine]) -> Callable[[FaultTargets], InjectedFault]:
    """Kill (power loss) or pause a host."""
    state, back = {"kill": ("exited", "start"), "pause": ("paused", "unpause")}[action]

    def strike(lab: FaultTargets) -> InjectedFault:
        machine = where(lab)
        if action == "kill":
            power_off(lab.name, [machine.name])
        else:
            run("docker", action, machine.container)

        def happened() -> str:
            return "" if machine.state == state else f"{machine.name} is {machine.state}"

        return InjectedFault(machine.name, happened, lambda: _resume_host(machine, back))

    return strike


def _resume_host(machine: Machine, back: str) -> None:
    if machine.state != "running":
        run("docker", back, machine.container)


# Networks


def _insert_drop_rules(machine: Machine, rules: list[str]) -> InjectedFault:
    """Insert DROP rules ahead of the host's firewall rules, in chains dedicated to this fault."""
    chains = {side: f"{CHAIN}-{next(NUMBERS)}" for side in ("INPUT", "OUTPUT")}
    for side, chain in chains.items():
        machine.run_in_network("iptables", "-N", chain)
        machine.run_in_network("iptables", "-I", side, "-j", chain)
    for rule in rules:
        side, rest = rule.split(" ", 1)
        machine.run_in_network("iptables", "-A", chains[side], *rest.split(), "-j", "DROP")

    def happened() -> str:
        counted = "".join(machine.run_in_network("iptables", "-nvxL", chain) for chain in chains.values())
        dropped = [int(count) for count in re.findall(r"^\s*(\d+)\s+\d+ DROP", counted, re.MULTILINE)]
        return "" if any(dropped) else f"no packet of {machine.name} was dropped"

    def revert() -> None:
        if machine.state != "running":
            return
        for side, chain in chains.items():
            # The chains are gone if the host has rebooted.
            if chain in machine.run_in_network("iptables", "-S", side).split():
                machine.run_in_network("iptables", "-D", side, "-j", chain)
                machine.run_in_network("iptables", "-F", chain)
                machine.run_in_network("iptables", "-X", chain)

    return InjectedFault(machine.name, happened, revert)


def _list_peer_addresses(lab: FaultTargets, machine: Machine) -> list[str]:
    return [other.address for other in lab.others(machine)]


def isolate_host(where: Callable[[FaultTargets], Machine]) -> Callable[[FaultTargets], InjectedFault]:
    """Drop all of a host's incoming and outgoing traffic."""
    return lambda lab: _insert_drop_rules(where(lab), ["INPUT -i eth0", "OUTPUT -o eth0"])


def partition_from_peers(
    lab: FaultTargets, where: Callable[[FaultTargets], Machine] = FaultTargets.primary
) -> InjectedFault:
    """Partition a host (by default, the primary) from its peers, leaving it reachable by clients."""
    machine = where(lab)
    rules = [f"INPUT -s {a}" for a in _list_peer_addresses(lab, machine)] + [
        f"OUTPUT -d {a}" for a in _list_peer_addresses(lab, machine)
    ]
    return _insert_drop_rules(machine, rules)


def drop_one_direction(
    side: str, where: Callable[[FaultTargets], Machine] = FaultTargets.primary
) -> Callable[[FaultTargets], InjectedFault]:
    """Drop the incoming (INPUT) or outgoing (OUTPUT) peer traffic of a host, by default the primary."""

    def strike(lab: FaultTargets) -> InjectedFault:
        machine = where(lab)
        letter = "s" if side == "INPUT" else "d"
        return _insert_drop_rules(
            machine, [f"{side} -{letter} {address}" for address in _list_peer_addresses(lab, machine)]
        )

    return strike


def partition_from_etcd(lab: FaultTargets) -> InjectedFault:
    """Block etcd client and peer traffic between the primary's host and the other hosts."""
    machine = lab.primary()
    rules = []
    for address in _list_peer_addresses(lab, machine):
        for ports in ("--dports", "--sports"):
            rules.append(f"OUTPUT -d {address} -p tcp -m multiport {ports} {ETCD_PORTS}")
            rules.append(f"INPUT -s {address} -p tcp -m multiport {ports} {ETCD_PORTS}")
    return _insert_drop_rules(machine, rules)


def partition_from_clients(lab: FaultTargets) -> InjectedFault:
    """Partition the load balancer that holds the virtual IP from the clients."""
    machine = find_vip_holder(lab)
    return _insert_drop_rules(machine, [f"INPUT -s {lab.clients}", f"OUTPUT -d {lab.clients}"])


def drop_some_packets(lab: FaultTargets) -> InjectedFault:
    """Drop one packet in five between the primary's host and the others."""
    machine = lab.primary()
    chance = "-m statistic --mode random --probability 0.2"
    return _insert_drop_rules(
        machine, [f"OUTPUT -d {address} {chance}" for address in _list_peer_addresses(lab, machine)]
    )


def drop_incoming_packets(machine: Machine, share: float) -> InjectedFault:
    """Drop a random share of the packets that a host receives."""
    return _insert_drop_rules(machine, [f"INPUT -i eth0 -m statistic --mode random --probability {share}"])


def limit_bandwidth(lab: FaultTargets) -> InjectedFault:
    """Limit outgoing bandwidth on the primary's host to 1 Mbit/s."""
    machine = lab.primary()
    machine.run_in_network(
        "tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", "1mbit", "burst", "32kbit", "latency", "400ms"
    )

    def happened() -> str:
        return "" if "tbf" in machine.run_in_network("tc", "qdisc", "show", "dev", "eth0") else "no queue is set"

    def revert() -> None:
        if machine.state == "running" and not happened():
            machine.run_in_network("tc", "qdisc", "del", "dev", "eth0", "root")

    return InjectedFault(machine.name, happened, revert)


# etcd


def break_etcd_quorum(lab: FaultTargets) -> InjectedFault:
    """Kill two of three etcd members and keep them down."""
    machines = list(lab.machines.values())[:2]
    for machine in machines:
        machine.shell("systemctl kill --signal KILL etcd; systemctl stop etcd")

    def happened() -> str:
        return ", ".join(m.name for m in machines if m.try_shell("systemctl is-active etcd") == "active")

    def revert() -> None:
        for machine in machines:
            _start(machine, "etcd")

    return InjectedFault(" and ".join(machine.name for machine in machines), happened, revert)


# Disks. To simulate a full disk, a directory is moved to a small tmpfs, which is then filled.


def _mount_small_disk(machine: Machine, unit: str, directory: str, size: str) -> None:
    """Mount a small tmpfs copy over a directory. The unit is restarted even on failure."""
    machine.shell(
        f"trap '! mountpoint -q {ASIDE} || umount {ASIDE}; systemctl start --no-block {unit}' EXIT;"
        f" systemctl stop {unit}; d=$(readlink -f {directory});"
        f' mkdir -p {ASIDE}; mount -t tmpfs -o size={size} tmpfs {ASIDE}; cp -a "$d/." {ASIDE}/;'
        f' chown --reference="$d" {ASIDE}; chmod --reference="$d" {ASIDE}; mount --bind {ASIDE} "$d"; umount {ASIDE}',
        timeout=120,
    )


def _unmount_small_disk(machine: Machine, unit: str, directory: str) -> None:
    """Unmount the tmpfs and copy its contents back to the underlying directory, via a staging directory."""
    machine.shell(
        f"d=$(readlink -f {directory}); mountpoint -q \"$d\" || exit 0; trap 'systemctl start --no-block {unit}' EXIT;"
        f' rm -f "$d/filler"; systemctl stop {unit}; mkdir -p {ASIDE}; cp -a "$d/." {ASIDE}/; umount "$d";'
        f' find "$d" -mindepth 1 -delete; cp -a {ASIDE}/. "$d/"; rm -rf {ASIDE}',
        timeout=120,
    )


def _switch_over_to(lab: FaultTargets, machine: Machine) -> None:
    """Switch over to a host with patronictl, unless it is already the primary."""
    leader = lab.primary()
    if leader != machine:
        names = f"--leader {leader.name} --candidate {machine.name}"
        machine.shell(f"patronictl -c /etc/patroni/config.yml switchover --force {names}", timeout=60)
        wait_until_clear(lab.find_problem, 90)


def fill_disk(
    unit: str, directory: str, size: str, where: Callable[[FaultTargets], Machine]
) -> Callable[[FaultTargets], InjectedFault]:
    """Fill a directory's file system completely."""

    def strike(lab: FaultTargets) -> InjectedFault:
        machine = where(lab)
        _mount_small_disk(machine, unit, directory, size)
        try:
            wait_until_clear(lab.find_problem, 90)
            if unit == "patroni":
                _switch_over_to(lab, machine)
        except LabError:
            _unmount_small_disk(machine, unit, directory)
            raise
        begun = time.monotonic()
        machine.try_shell(f"dd if=/dev/zero of=$(readlink -f {directory})/filler bs=64k status=none")

        def happened() -> str:
            free = machine.try_shell(f"df --output=avail $(readlink -f {directory}) | tail -1")
            return "" if free.strip() == "0" else f"{free} KiB are free on {machine.name}"

        return InjectedFault(machine.name, happened, lambda: _unmount_small_disk(machine, unit, directory), begun)

    return strike


# Clocks


def step_clock(step: str) -> Callable[[FaultTargets], InjectedFault]:
    """Step the clock of the primary's running Patroni, guard and PostgreSQL processes."""

    def strike(lab: FaultTargets) -> InjectedFault:
        machine = lab.replica()
        machine.shell(f"dpkg --status libfaketime >/dev/null 2>&1 || ({APT_INSTALL} libfaketime)", timeout=120)
        library = machine.shell("dpkg --listfiles libfaketime | grep '/libfaketime.so.1$'")
        settings = (
            f"LD_PRELOAD={library} FAKETIME_TIMESTAMP_FILE={FAKED} FAKETIME_CACHE_DURATION=1 DONT_FAKE_MONOTONIC=1"
        )
        drop_ins = " ".join(f"/run/systemd/system/{unit}.service.d/zz-clock.conf" for unit in CLOCKED)
        machine.shell(
            f"echo +0 > {FAKED}; for file in {drop_ins}; do mkdir -p $(dirname $file);"
            f" printf '[Service]\\nEnvironment={settings}\\n' > $file; done; systemctl daemon-reload;"
            f" systemctl restart {' '.join(CLOCKED)}; rm {drop_ins}; systemctl daemon-reload",
            timeout=60,
        )
        wait_until_clear(lab.find_problem, 90)
        _switch_over_to(lab, machine)
        begun = time.monotonic()
        machine.shell(f"echo {step} > {FAKED}")
        return InjectedFault(
            machine.name,
            lambda: "" if _is_clock_stepped(machine) else "the clock is as before",
            lambda: _restore_clock(machine),
            begun,
        )

    return strike


def _is_clock_stepped(machine: Machine) -> bool:
    query = "select abs(extract(epoch from clock_timestamp()) - $(date +%s)) > 3000"
    return machine.try_shell(f'psql -XAtq -U postgres -c "{query}"') == "t"


def _restore_clock(machine: Machine) -> None:
    """Restore the real time, and wait for any effects of this second clock step to appear."""
    machine.shell(f"echo +0 > {FAKED}")
    wait_until_clear(lambda: "the clock is still another" if _is_clock_stepped(machine) else "", 10)
    # There may be no effect to poll for. Any effect appears within two HAProxy health checks (1 s each).
    time.sleep(2)


# Combined faults


def combine_faults(
    first: Callable[[FaultTargets], InjectedFault],
    second: Callable[[FaultTargets], InjectedFault],
    between: float = 0.0,
) -> Callable[[FaultTargets], InjectedFault]:
    """Inject two faults. If the second has no target, revert the first."""

    def strike(lab: FaultTargets) -> InjectedFault:
        one = first(lab)
        time.sleep(between)
        try:
            two = second(lab)
        except LabError:
            one.revert()
            raise

        def revert() -> None:
            one.revert()
            two.revert()

        return InjectedFault(f"{one.target}, {two.target}", lambda: one.confirm() or two.confirm(), revert)

    return strike


def kill_primary_and_etcd_leader(lab: FaultTargets) -> InjectedFault:
    """Kill the primary's host and, if it runs elsewhere, the etcd leader process."""
    primary, leader = lab.primary(), lab.etcd_leader()
    if primary == leader:
        return stop_host("kill", lambda _lab: primary)(lab)
    # Losing two of three hosts would break quorum, so kill only the etcd process on the second.
    return combine_faults(stop_host("kill", lambda _lab: primary), signal_service("etcd", lambda _lab: leader, "KILL"))(
        lab
    )


def kill_all_hosts(lab: FaultTargets) -> InjectedFault:
    """Kill all hosts at once."""
    machines = list(lab.machines.values())
    # In a schedule, another fault may have killed one already.
    power_off(lab.name, [machine.name for machine in machines if machine.state != "exited"])

    def happened() -> str:
        return ", ".join(machine.name for machine in machines if machine.state == "running")

    def revert() -> None:
        power_on(lab.name, lab.machines)

    return InjectedFault("all", happened, revert)
