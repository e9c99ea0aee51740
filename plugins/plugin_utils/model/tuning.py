# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Tune PostgreSQL parameters for a machine and a workload, recording the reason for each value. No I/O.

The fractions are starting points, guided by "Resource Consumption" and "Query Planning" in the PostgreSQL manual.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple


@dataclass(frozen=True)
class HostResources:
    """The resources available to PostgreSQL. memory and disk (the WAL file system size, 0 if unknown) are in MiB.

    has_wal_disk is false if the WAL shares its file system with the tables.
    """

    memory: int
    cpus: int
    connections: int
    disk: int = 0
    storage: str = "ssd"
    has_wal_disk: bool = False


class TunedParameter(NamedTuple):
    """A parameter's value, and how it was derived."""

    value: str | float
    reason: str


class _WorkloadProfile(NamedTuple):
    # Expected ratio of all connections to those running a large sort or hash.
    sharing: int
    # Upper limits. work_mem and wal are in MiB; workers is per query.
    work_mem: int
    workers: int
    wal: int


# A smaller change in a host's memory, as a fraction, does not justify a restart.
_MEMORY_TOLERANCE = 0.05
# Below this size of shared_buffers, in MiB, page tables cost less than 16 MiB per connection.
_HUGE_PAGES_THRESHOLD = 8192
HUGE_PAGE_MIB = 2

_PROFILES = {
    "oltp": _WorkloadProfile(1, 256, 4, 16384),
    "mixed": _WorkloadProfile(2, 512, 8, 32768),
    "olap": _WorkloadProfile(4, 2048, 16, 65536),
}


def compute_worker_processes(cpus: int) -> int:
    """Return max_worker_processes: one per core, and six for logical replication, but at least PostgreSQL's default."""
    return max(8, cpus + 6)


def select_memory_size(measured: int, recorded: int = 0) -> int:
    """Return the memory to tune for, in MiB. recorded is the size that the member was last tuned for, or 0.

    MemTotal changes by a few MiB with every kernel. Rounding gives identical hosts the same settings, and keeping the recorded size
    covers a host whose memory is next to a rounding boundary.
    """
    if abs(measured - recorded) <= recorded * _MEMORY_TOLERANCE:
        return recorded
    return measured - measured % (1 << max(0, measured.bit_length() - 6))


def count_huge_pages(shared_buffers: int) -> int:
    """Return the number of huge pages to reserve for shared_buffers of this many MiB, or 0 if they are not worth reserving.

    The buffer descriptors, the mapping table and the checkpointer's queue add about 3% (PostgreSQL 15 and 17). The constant part
    covers the WAL buffers and the locks of several thousand connections.
    """
    return (shared_buffers * 104 // 100 + 256) // HUGE_PAGE_MIB if shared_buffers >= _HUGE_PAGES_THRESHOLD else 0


def compute_pgbackrest_processes(cpus: int, *, is_restore: bool) -> int:
    """Return pgBackRest's process-max. A restore has the host to itself, whereas backups and archiving compete with the clients."""
    return _clamp(2, cpus, 32) if is_restore else _clamp(2, cpus // 4, 8)


def compute_shared_buffers(memory: int) -> TunedParameter:
    """Return shared_buffers for an amount of memory in MiB."""
    return TunedParameter(f"{max(128, memory // 4)}MB", f"1/4 of {memory} MiB of memory")


def compute_parameters(machine: HostResources, workload: str) -> dict[str, TunedParameter]:
    """Return the parameters of one member. workload is oltp, mixed or olap."""
    profile, memory, cpus = _PROFILES[workload], machine.memory, machine.cpus
    sorts = max(1, machine.connections // profile.sharing)
    query = TunedParameter(_clamp(1, cpus // 2, profile.workers), f"half of {cpus} cores, 1 to {profile.workers}")
    vacuums = _clamp(3, cpus // 4, 12)
    return {
        "shared_buffers": compute_shared_buffers(memory),
        "effective_cache_size": TunedParameter(
            f"{max(128, memory // 2)}MB", "half of the memory; other services may need the rest"
        ),
        "maintenance_work_mem": _clamp_size_parameter(64, memory // 16, 2048, "1/16 of the memory"),
        "work_mem": _clamp_size_parameter(
            4, memory // 4 // sorts, profile.work_mem, f"1/4 of the memory, divided among {sorts} concurrent sorts"
        ),
        "max_parallel_workers": TunedParameter(_clamp(2, cpus, 1024), "one per core, with a minimum of 2"),
        "max_parallel_workers_per_gather": query,
        "max_parallel_maintenance_workers": query,
        "autovacuum_max_workers": TunedParameter(vacuums, f"1/4 of {cpus} cores, 3 to 12"),
        "autovacuum_work_mem": _clamp_size_parameter(
            32, memory // 16 // vacuums, 1024, f"1/16 of the memory, divided among {vacuums} workers"
        ),
        "jit": TunedParameter("off", "compiling a short query takes longer than running it")
        if workload == "oltp"
        else TunedParameter("on", "long queries gain from compilation, which PostgreSQL 19 turns off by default"),
        **(
            {"default_statistics_target": TunedParameter(500, "large joins need more accurate row estimates")}
            if workload == "olap"
            else {}
        ),
        **(_tune_for_ssd(vacuums) if machine.storage == "ssd" else {}),
        **(_compute_wal_limits(machine, profile) if machine.disk else {}),
    }


def _tune_for_ssd(vacuums: int) -> dict[str, TunedParameter]:
    return {
        "random_page_cost": TunedParameter(1.1, "on SSDs, random reads are almost as fast as sequential reads"),
        "effective_io_concurrency": TunedParameter(64, "SSDs can handle many concurrent requests"),
        "autovacuum_vacuum_cost_limit": TunedParameter(
            200 * vacuums, "on an SSD, the default limit is multiplied by the number of workers"
        ),
    }


def _compute_wal_limits(machine: HostResources, profile: _WorkloadProfile) -> dict[str, TunedParameter]:
    # Rounded down to a power of two, because file systems that share a pool report a size that varies.
    size = 1 << (machine.disk.bit_length() - 1)
    return {
        "max_wal_size": _clamp_size_parameter(
            256, size // 16, profile.wal, f"1/16 of the WAL disk (rounded down to {size} MiB)"
        ),
        "max_slot_wal_keep_size": _clamp_size_parameter(256, size // 4, 1 << 18, "1/4 of the WAL disk")
        if machine.has_wal_disk
        else _clamp_size_parameter(256, size // 16, 1 << 16, "1/16 of the disk, which also holds the tables"),
    }


def _clamp_size_parameter(least: int, value: int, most: int, reason: str) -> TunedParameter:
    return TunedParameter(f"{_clamp(least, value, most)}MB", f"{reason}, {least} to {most} MB")


def _clamp(least: int, value: int, most: int) -> int:
    return min(max(least, value), most)
