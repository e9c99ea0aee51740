# SPDX-License-Identifier: Apache-2.0
"""Trigger a failover for faults that Patroni cannot detect, such as a hung postmaster or an unwritable disk.

Patroni handles a crashed server on its next HA cycle, so in that case the guard only wakes it.

The guard continuously probes the local server and file systems, and records persistent failures in etcd. If this host is the leader and
another member can take over, it stops Patroni, forcibly if necessary, to release the leader lock. It restarts Patroni once the host has
stayed healthy for a while. The guard needs no controller. It takes no action if etcd is unreachable, which Patroni handles.

On every member, it also restarts a frozen Patroni, and terminates the largest session when the host is about to run out of memory.
"""

from __future__ import annotations

import contextlib
import errno
import os
import pwd
import select
import signal
import socket
import struct
import subprocess
import sys
import threading
import time
from typing import Any

import yaml
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.client import EtcdError
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.keys import Keyspace
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents.json_files import read_json, write_json
from ansible_collections.holdfast.persistence.plugins.module_utils.host.agents.retries import (
    call_and_log_errors,
    run_forever,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.host.kernel import memory
from ansible_collections.holdfast.persistence.plugins.module_utils.host.polling import (
    Deadline,
    sleep,
    tick_at_fixed_rate,
    wait_until,
)
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni import agent, guard, ha_loop
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.rest import PatroniClient, PatroniError

SETTINGS = "/etc/holdfast/patroni-guard.json"
UNIT = "patroni.service"
USER = "postgres"
# Protocol 3.0 (PostgreSQL manual, "Message Formats"). The probe does not log in, so it needs no driver.
STARTUP_MESSAGE = b"\0\0\0\x29\0\3\0\0user\0postgres\0database\0postgres\0\0"
# pg_basebackup, pg_rewind and pgBackRest skip files with this prefix.
PROBE_FILE = "pgsql_tmp.holdfast-guard"
PROBE_BYTES = 65536
# The Terminate message of the PostgreSQL protocol.
TERMINATE_MESSAGE = b"X\0\0\0\4"
MEBIBYTE = 1 << 20
REQUEST_SECONDS = 2.0
KILL_SECONDS = 3.0
# PostgreSQL has been killed, so a reset would only take down the host's other services. The guard's sandbox has no devices,
# and the device is busy until Patroni has exited. If this fails, the journal has the reason and the watchdog resets the host.
DISARM_WATCHDOG = [
    *("systemd-run", "--quiet", "--collect", "--property=Restart=on-failure", "--property=RestartSec=500ms"),
    *("/usr/local/lib/holdfast/watchdog", "disarm"),
]
# Clock adjustments below this threshold are harmless. NTP daemons slew by less than this between checks.
CLOCK_STEP_SECONDS = 1.0
# A stopped guard's etcd keys expire after this time.
LEASE_SECONDS = 60
# Memory is checked often enough to catch queries that grow at this rate.
MIB_PER_SECOND = 6000
STEP_DOWN_KEY = "guard/out"
UNHEALTHY_PREFIX = "guard/sick/"


def read_boot_clock() -> float:
    """Return the seconds since boot, including time spent suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def read_clock_offset() -> float:
    """Return the offset between the wall clock and the boot clock, which changes when the system time is set."""
    return time.time() - read_boot_clock()


def probe_postgresql(path: str, seconds: float) -> guard.HealthProbeResult:
    """Attempt a new connection to PostgreSQL. Any response counts as healthy, even a rejection."""
    subject = "PostgreSQL"
    with socket.socket(socket.AF_UNIX) as link:
        link.settimeout(seconds)
        try:
            link.connect(path)
            link.sendall(STARTUP_MESSAGE)
            if link.recv(1):
                link.sendall(TERMINATE_MESSAGE)
        except (FileNotFoundError, ConnectionRefusedError):
            return guard.HealthProbeResult(subject, is_stopped=True)
        except (ConnectionResetError, BrokenPipeError):
            # The server exited during the probe. The next check will determine its state.
            pass
        except (TimeoutError, BlockingIOError):
            return guard.HealthProbeResult(
                subject, f"is running but did not accept a connection within {seconds:g} s", is_hung=True
            )
    return guard.HealthProbeResult(subject)


def probe_directory(directory: str, minimum: int) -> str:
    """Write and fsync a probe file, and return a description of the problem, if any.

    An otherwise empty directory is left empty, because the probe file would make a pending restore or base backup fail.
    """
    path = os.path.join(directory, PROBE_FILE)
    try:
        if all(entry.name == PROBE_FILE for entry in os.scandir(directory)):
            with contextlib.suppress(FileNotFoundError):
                os.unlink(path)
            return ""
        handle = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
        try:
            os.write(handle, os.urandom(PROBE_BYTES))
            os.fsync(handle)
            # Release the probe's disk space for other writers.
            os.ftruncate(handle, 0)
            space = os.fstatvfs(handle)
        finally:
            os.close(handle)
    except FileNotFoundError:
        # There is no data directory yet.
        return ""
    except OSError as error:
        words = {errno.ENOSPC: "is full", errno.EDQUOT: "is full (quota)", errno.EROFS: "is read-only"}
        return words.get(error.errno or 0, f"is not writable: {error.strerror}")
    free = space.f_bavail * space.f_frsize
    return f"is full: {free // MEBIBYTE} MiB free" if free < minimum else ""


class DiskProbe:
    """Probes a file system from a child process, so that a hung disk cannot block the guard.

    The child runs as the PostgreSQL user, so space reserved for root does not count. The probe is skipped if the directory is on the
    same file system as `apart_from`, which is probed separately.
    """

    def __init__(self, subject: str, directory: str, minimum: int, apart_from: str = "") -> None:
        self.subject, self._directory, self._minimum, self._apart_from = subject, directory, minimum, apart_from
        self._is_probe_pending = False
        question, self._request_pipe = os.pipe()
        self._result_pipe, answer = os.pipe()
        self._child = os.fork()
        if self._child == 0:
            os.close(self._request_pipe)
            os.close(self._result_pipe)
            self._serve_probe_requests(question, answer)
        os.close(question)
        os.close(answer)

    def _serve_probe_requests(self, question: int, answer: int) -> None:
        """Write one result line per probe request until the pipe is closed."""
        status = 1
        try:
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
            user = pwd.getpwnam(USER)
            os.setgroups([])
            os.setgid(user.pw_gid)
            os.setuid(user.pw_uid)
            while os.read(question, 1):
                same = self._apart_from and get_device_id(self._directory) == get_device_id(self._apart_from)
                os.write(answer, (("" if same else probe_directory(self._directory, self._minimum)) + "\n").encode())
            status = 0
        finally:
            os._exit(status)

    def request_probe(self) -> None:
        """Request a probe unless one is still pending."""
        if not self._is_probe_pending:
            os.write(self._request_pipe, b"?")
            self._is_probe_pending = True

    def read_result(self, seconds: float) -> guard.HealthProbeResult:
        """Wait up to `seconds` for the probe result and return it."""
        ready, _write, _error = select.select([self._result_pipe], [], [], seconds)
        if not ready:
            return guard.HealthProbeResult(self.subject, "timed out on a test write", is_hung=True)
        self._is_probe_pending = False
        text = os.read(self._result_pipe, 4096)
        if not text:
            raise OSError(f"the probe process for {self._directory} has exited")
        return guard.HealthProbeResult(self.subject, text.decode().strip())


def get_device_id(directory: str) -> int:
    """Return a directory's device ID, or 0 if it does not exist yet."""
    try:
        return os.stat(directory).st_dev
    except FileNotFoundError:
        return 0


class PatroniService:
    """Controls the local Patroni and PostgreSQL processes through systemd and the kernel, without accessing the data disk."""

    def __init__(self, stop_seconds: float) -> None:
        self._stop_seconds = stop_seconds
        self._process, self._cpu_ticks, self._idle_deadline = 0, 0, Deadline(0)

    @staticmethod
    def _run_systemctl(*words: str) -> str:
        done = subprocess.run(["systemctl", *words], capture_output=True, text=True, timeout=30, check=False)
        if done.returncode:
            raise OSError(f"systemctl {' '.join(words)}: {done.stderr.strip()}")
        return done.stdout.strip()

    def read_unit_state(self) -> str:
        """Return the unit's ActiveState."""
        return self._run_systemctl("show", "--property=ActiveState", "--value", UNIT)

    def start(self) -> None:
        """Start Patroni."""
        self._run_systemctl("start", "--no-block", UNIT)

    def is_idle(self, seconds: float) -> bool:
        """Return whether Patroni has used no CPU time for `seconds`. Call this regularly. It is true at most once per period."""
        ticks = read_cpu_ticks(self._process)
        if ticks == self._cpu_ticks and not self._idle_deadline.is_expired:
            return False
        is_idle = ticks == self._cpu_ticks != 0
        if not ticks:
            self._process = int(self._run_systemctl("show", "--property=MainPID", "--value", UNIT))
        self._cpu_ticks, self._idle_deadline = read_cpu_ticks(self._process), Deadline(seconds)
        return is_idle

    def kill_if_still_idle(self) -> bool:
        """Kill Patroni, but not PostgreSQL, if it has not run since is_idle() was called. Return whether it was killed."""
        # Patroni stops its REST API first, and can then wait a long time for PostgreSQL's shutdown.
        if self.read_unit_state() != "active" or read_cpu_ticks(self._process) != self._cpu_ticks:
            return False
        os.kill(self._process, signal.SIGKILL)
        return True

    def _find_cgroup(self) -> str:
        """Return the path to the unit's cgroup.procs, which includes PostgreSQL because Patroni starts it."""
        group = self._run_systemctl("show", "--property=ControlGroup", "--value", UNIT)
        paths = [f"{root}{group}/cgroup.procs" for root in ("/sys/fs/cgroup", "/sys/fs/cgroup/systemd")]
        return next((path for path in paths if group and os.path.exists(path)), "")

    @staticmethod
    def _kill_postgresql(group: str) -> None:
        """Kill PostgreSQL. A process stuck in the kernel dies before returning to user space, so it cannot acknowledge a commit."""
        try:
            with open(group, encoding="ascii") as lines:
                processes = [int(line) for line in lines]
        except FileNotFoundError:
            # All processes in the cgroup have exited.
            return
        for process in processes:
            if read_process_name(process) == "postgres":
                with contextlib.suppress(ProcessLookupError):
                    os.kill(process, signal.SIGKILL)

    def wait_until_stopped(self, seconds: float) -> bool:
        """Wait up to `seconds` for the unit to stop, and return whether it did."""
        running = ("active", "activating", "deactivating", "reloading")
        return wait_until(lambda: self.read_unit_state() not in running, seconds, 0.1)

    def stop(self, is_hung: bool, watchdog: dict[str, Any]) -> None:
        """Stop Patroni and PostgreSQL, killing them if they are hung or a clean shutdown times out."""
        group = self._find_cgroup()
        if is_hung:
            self._kill_postgresql(group)
        self._run_systemctl("stop", "--no-block", UNIT)
        if is_hung or not self.wait_until_stopped(self._stop_seconds):
            self._kill_postgresql(group)
            if not self.wait_until_stopped(KILL_SECONDS):
                self._run_systemctl("kill", "--signal=KILL", UNIT)
                if watchdog.get("mode", "off") != "off":
                    subprocess.run([*DISARM_WATCHDOG, watchdog["device"]], timeout=30, check=False)
        # Patroni can exit while PostgreSQL is still running.
        self._kill_postgresql(group)


def read_process_name(process: int) -> str:
    """Return a process's name, or an empty string if it has exited."""
    try:
        with open(f"/proc/{process}/comm", encoding="utf-8", errors="replace") as stream:
            return stream.read().strip()
    except OSError:
        return ""


def read_cpu_ticks(process: int) -> int:
    """Return the CPU time of all threads of a process in clock ticks (proc_pid_stat(5)), or 0 if it has exited."""
    try:
        with open(f"/proc/{process}/stat", encoding="utf-8", errors="replace") as stream:
            user, system = stream.read().rpartition(")")[2].split()[11:13]
    except OSError:
        return 0
    return int(user) + int(system)


def kill_session_if_memory_low(minimum: int, signalled: set[int]) -> None:
    """Terminate the largest session if fewer than `minimum` MiB are available, and wait for the next check. Raises OSError.

    `signalled` tracks the PIDs terminated during this shortage, so that a session that is slow to exit is not selected again.
    """
    pause = 0.2
    try:
        if (spare := memory.read_memory_headroom(minimum)) >= 0:
            signalled.clear()
            pause = min(1.0, max(0.05, spare / MIB_PER_SECOND))
        elif victims := [victim for victim in memory.find_high_memory_backends(UNIT) if victim[1] not in signalled]:
            size, process = max(victims)
            signalled.add(process)
            with contextlib.suppress(ProcessLookupError):
                os.kill(process, signal.SIGTERM)
                print(f"memory is low: terminating PostgreSQL process {process}, which is using {size} MiB", flush=True)
    finally:
        # A terminated session needs time to exit, and a failing check must not spin.
        sleep(pause)


def prevent_out_of_memory(minimum: int) -> None:
    """Monitor memory indefinitely. This needs its own thread, because the other checks can block for seconds."""
    signalled = set[int]()
    run_forever(lambda: kill_session_if_memory_low(minimum, signalled), (OSError,), "cannot check memory", 0)


class StepDownRecord:
    """State that survives a guard restart: whether and when the guard stopped Patroni."""

    def __init__(self, path: str) -> None:
        self._path = path
        self.phase, self.step_down_times = "", ()
        # Ignore a file left incomplete by a killed guard.
        with contextlib.suppress(FileNotFoundError, ValueError, KeyError):
            data = read_json(path)
            self.phase, self.step_down_times = data["phase"], tuple(data["left"])

    def write(self, phase: str, step_down_times: tuple[float, ...]) -> None:
        """Save the state. `phase` is `out`, `returning`, or empty during normal operation."""
        self.phase, self.step_down_times = phase, step_down_times
        write_json(self._path, {"phase": phase, "left": step_down_times})


class MemberMonitor:
    """The guard's probes and its connections to Patroni and etcd."""

    def __init__(self, settings: dict[str, Any], directory: str) -> None:
        self._settings = settings
        self._thresholds = guard.HealthThresholds(settings["failures"], settings["rest"])
        self._record = StepDownRecord(os.path.join(directory, "record.json"))
        self._state = guard.HealthGuardState(step_down_times=self._record.step_down_times)
        self._service = PatroniService(settings["stop_timeout"])
        self._config: dict[str, Any] = {}
        self._config_time = 0
        self._keys: Keyspace | None = None
        self._lease = ""
        self._last_log_key = ""
        self._was_stopped = True
        self._clock_offset = read_clock_offset()
        minimum, data = settings["minimum_free"] * MEBIBYTE, settings["data_dir"]
        self._disks = [
            DiskProbe("the data file system", data, minimum),
            DiskProbe("the WAL file system", os.path.join(data, "pg_wal"), minimum, apart_from=data),
        ]

    def _run_probes(self) -> list[guard.HealthProbeResult]:
        deadline = Deadline(self._settings["disk_timeout"])
        for disk in self._disks:
            disk.request_probe()
        found = [probe_postgresql(self._settings["socket"], self._settings["timeout"])]
        return found + [disk.read_result(deadline.remaining) for disk in self._disks]

    def _log_if_changed(self, key: str, text: str) -> None:
        """Log a message unless its key matches the previous one."""
        if key != self._last_log_key:
            print(text, flush=True)
        self._last_log_key = key

    def _read_patroni_config(self) -> dict[str, Any]:
        """Return Patroni's configuration, rereading it only after a change so that a hung disk does not block the guard."""
        changed = os.stat(agent.CONFIG_PATH).st_mtime_ns
        if changed != self._config_time:
            with open(agent.CONFIG_PATH, encoding="utf-8") as stream:
                self._config = yaml.safe_load(stream)
            self._config_time = changed
            self._keys = None
        return self._config

    def _create_patroni_client(self) -> PatroniClient:
        """Return a client for the local Patroni member."""
        return agent.create_patroni_client(self._read_patroni_config(), REQUEST_SECONDS)

    def _trigger_patroni_ha_loop(self) -> bool:
        """Trigger Patroni's HA loop with a no-op configuration patch, and return whether it succeeded."""
        # If Patroni does not respond, it either stopped the server deliberately or is not running.
        with contextlib.suppress(PatroniError):
            patroni = self._create_patroni_client()
            return ha_loop.trigger_ha_loops([patroni], ha_loop.build_noop_patch(patroni.get("/config"))) > 0
        return False

    def _connect_to_etcd(self) -> Keyspace:
        config = self._read_patroni_config()
        if self._keys is None:
            self._keys = agent.connect_to_etcd_keyspace(config, REQUEST_SECONDS)
        if not self._lease or not self._keys.renew_lease(self._lease):
            self._lease = self._keys.grant_lease(LEASE_SECONDS)
        return self._keys

    def _revoke_etcd_lease(self) -> None:
        """Remove this guard's keys from etcd."""
        if self._keys is not None and self._lease:
            self._keys.revoke_lease(self._lease)
        self._lease = ""

    @property
    def _member_name(self) -> str:
        return str(self._config["name"])


class FailoverGuard(MemberMonitor):
    """The guard's state machine. Methods raise OSError, EtcdError and PatroniError, and are retried on the next cycle."""

    def run_cycle(self) -> None:
        """Run one monitoring cycle."""
        self.restart_frozen_patroni()
        self.wake_patroni_after_clock_jump()
        found = self._run_probes()
        is_stopped = any(finding.is_stopped for finding in found)
        if is_stopped and not self._was_stopped and not self._record.phase:
            self._trigger_patroni_ha_loop()
        self._was_stopped = is_stopped
        self._state, verdict = guard.evaluate_health_probes(self._state, found, self._thresholds, read_boot_clock())
        if self._record.phase == "out":
            self._wait_for_host_recovery(verdict)
        elif self._record.phase == "returning":
            self._finish_rejoin()
        elif verdict.problem:
            self._step_down_if_possible(verdict)
        elif self._last_log_key:
            self._log_if_changed("", "all health checks are passing again")
            self._revoke_etcd_lease()

    def restart_frozen_patroni(self) -> None:
        """Kill Patroni if it neither runs nor responds. systemd starts it again, usually before its leader lock expires."""
        seconds = self._settings["timeout"]
        # A request in every cycle would cost a TLS handshake.
        if not self._service.is_idle(seconds):
            return
        try:
            agent.create_patroni_client(self._read_patroni_config(), seconds).get("/config")
        except PatroniError as error:
            if isinstance(error.network_error, TimeoutError) and self._service.kill_if_still_idle():
                print(f"Patroni has not run or responded for {2 * seconds:g} s: restarting it", flush=True)

    def wake_patroni_after_clock_jump(self) -> None:
        """Wake Patroni if the system clock has jumped.

        Patroni uses the wall clock for its HA loop and leader lock (schedule_next_run and is_leader in 4.0 and 4.1). If the clock moves
        back an hour, Patroni sleeps for an hour. If it moves forward, Patroni treats the lock as expired until the next cycle.
        """
        step = read_clock_offset() - self._clock_offset
        if abs(step) < CLOCK_STEP_SECONDS:
            self._clock_offset += step
        elif self._trigger_patroni_ha_loop():
            self._clock_offset += step
            print(f"the system clock jumped by {step:+.0f} s: triggered Patroni's HA loop", flush=True)

    def _step_down_if_possible(self, verdict: guard.HealthVerdict) -> None:
        keys = self._connect_to_etcd()
        keys.put(UNHEALTHY_PREFIX + self._member_name, verdict.problem, self._lease)
        if not self._has_leader_lock(keys):
            self._log_if_changed(
                f"sick: {verdict.problem}", f"{verdict.problem}; taking no action because this host is not the leader"
            )
            return
        token = keys.get(STEP_DOWN_KEY)
        try:
            reason = self._find_step_down_blocker(keys, token.value if token else "")
        except PatroniError as error:
            reason = str(error)
        if not reason and token is None and not keys.create(STEP_DOWN_KEY, self._member_name, self._lease):
            reason = "another host is stepping down"
        if reason:
            self._log_if_changed(f"stays: {reason}", f"{verdict.problem}; not stepping down: {reason}")
            return
        self._step_down(verdict, keys)

    def _find_step_down_blocker(self, keys: Keyspace, token: str) -> str:
        """Return why this host must not step down, based on another member's view. Raises PatroniError if none responds."""
        others = [url for name, url in agent.read_api_urls(keys).items() if name != self._member_name]
        view = agent.fetch_cluster_view(self._config, others, REQUEST_SECONDS)
        return guard.find_step_down_blocker(
            view.cluster, self._member_name, view.is_synchronous_mode, set(keys.get_by_prefix(UNHEALTHY_PREFIX)), token
        )

    def _step_down(self, verdict: guard.HealthVerdict, keys: Keyspace) -> None:
        self._log_if_changed("out", f"{verdict.problem}: stopping Patroni to trigger a failover")
        begun = time.monotonic()
        self._state = guard.record_step_down(self._state, read_boot_clock())
        self._record.write("out", self._state.step_down_times)
        self._stop_and_release_lock(verdict, keys)
        print(f"stepped down as leader in {time.monotonic() - begun:.1f} s", flush=True)

    def _has_leader_lock(self, keys: Keyspace) -> bool:
        leader = keys.get(agent.LEADER)
        return leader is not None and leader.value == self._member_name

    def _stop_and_release_lock(self, verdict: guard.HealthVerdict, keys: Keyspace) -> None:
        """Stop Patroni and PostgreSQL. Then release the leader lock, if Patroni exited without doing so."""
        self._service.stop(verdict.is_hung, watchdog=self._config.get("watchdog", {}))
        leader = keys.get(agent.LEADER)
        if leader is not None and leader.value == self._member_name and leader.lease:
            keys.revoke_lease(leader.lease)

    def _wait_for_host_recovery(self, verdict: guard.HealthVerdict) -> None:
        keys = self._connect_to_etcd()
        keys.put(STEP_DOWN_KEY, self._member_name, self._lease)
        if verdict.problem:
            keys.put(UNHEALTHY_PREFIX + self._member_name, verdict.problem, self._lease)
        else:
            keys.delete(UNHEALTHY_PREFIX + self._member_name)
        if self._service.read_unit_state() == "active":
            # Either the guard was killed while stopping Patroni, or an operator started Patroni.
            if self._has_leader_lock(keys) and verdict.problem:
                self._stop_and_release_lock(verdict, keys)
            else:
                self._record.write("returning", self._state.step_down_times)
        elif guard.is_ready_to_rejoin(self._state, self._thresholds, read_boot_clock()):
            self._log_if_changed("returning", "the host has recovered: starting Patroni")
            self._record.write("returning", self._state.step_down_times)
            self._service.start()

    def _finish_rejoin(self) -> None:
        keys = self._connect_to_etcd()
        try:
            self._create_patroni_client().get("/health")
        except PatroniError:
            keys.put(STEP_DOWN_KEY, self._member_name, self._lease)
            if self._service.read_unit_state() in ("inactive", "failed") and guard.is_ready_to_rejoin(
                self._state, self._thresholds, read_boot_clock()
            ):
                self._service.start()
            return
        self._record.write("", self._state.step_down_times)
        self._log_if_changed("", "this host has rejoined the cluster")
        self._revoke_etcd_lease()


def main() -> int:
    """Run until terminated."""
    settings = read_json(SETTINGS)
    signal.signal(signal.SIGTERM, lambda _signal, _frame: sys.exit(0))
    failover_guard = FailoverGuard(settings, os.environ["RUNTIME_DIRECTORY"])
    if settings.get("minimum_memory", 0) > 0:
        threading.Thread(target=prevent_out_of_memory, args=(settings["minimum_memory"],), daemon=True).start()
    errors = (EtcdError, PatroniError, OSError, struct.error, subprocess.TimeoutExpired)
    last_error = ""
    for _cycle in tick_at_fixed_rate(settings["interval"], min_pause=0.1):
        last_error = call_and_log_errors(failover_guard.run_cycle, errors, "guard cycle failed", last_error)
    return 0
