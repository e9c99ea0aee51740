# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Detect available upgrades and services that are running outdated code. No I/O."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

_NONE = "(none)"
# For a script, /proc/PID/exe points to the interpreter and does not reveal whether the script was replaced.
INTERPRETER = re.compile(r"^(python|perl|ruby)[0-9.]*$")


@dataclass(frozen=True)
class InstalledPackage:
    """An installed package. `candidate` is the version apt would install, if any."""

    name: str
    installed: str
    candidate: str = ""

    @property
    def has_upgrade(self) -> bool:
        """Whether the candidate differs from the installed version."""
        return bool(self.candidate) and self.candidate != self.installed


@dataclass(frozen=True)
class RunningProcess:
    """A running process: its executable path, whether that file was replaced, and its start time in seconds since the epoch."""

    path: str
    replaced: bool
    started: float


@dataclass(frozen=True)
class PackagedService:
    """A service and its packages. `process` is None if the service is not running."""

    name: str
    packages: tuple[str, ...] = ()
    process: RunningProcess | None = None
    unpacked: Mapping[str, float] = field(default_factory=dict)


def parse_policy_versions(text: str, field_name: str) -> dict[str, str]:
    """Return the `Installed` or `Candidate` version of each package that has one in `apt-cache policy` output."""
    found: dict[str, str] = {}
    name = ""
    for line in text.splitlines():
        words = line.split()
        if not line.startswith(" ") and line.endswith(":"):
            name = line[:-1].partition(":")[0]
        elif words[:1] == [f"{field_name}:"] and len(words) > 1:
            found.setdefault(name, words[1])
    return {name: version for name, version in found.items() if version != _NONE}


def parse_apt_cache_policy(text: str) -> list[InstalledPackage]:
    """Parse the installed packages from `apt-cache policy` output, preserving their order."""
    installed, candidates = parse_policy_versions(text, "Installed"), parse_policy_versions(text, "Candidate")
    return [InstalledPackage(name, version, candidates.get(name, "")) for name, version in installed.items()]


def describe_upgrades(packages: Iterable[InstalledPackage]) -> list[str]:
    """Return one line per available upgrade."""
    return [f"{package.name} {package.installed} -> {package.candidate}" for package in packages if package.has_upgrade]


def find_restart_reasons(service: PackagedService) -> list[str]:
    """Return the reasons a service is outdated, or an empty list if it is current or stopped."""
    process = service.process
    if process is None:
        return []
    if process.replaced:
        return [f"{service.name} is running an executable that was replaced on disk"]
    if not INTERPRETER.match(process.path.rpartition("/")[2]):
        return []
    return [
        f"{service.name} was started before {package} was unpacked"
        for package in service.packages
        if service.unpacked.get(package, 0.0) > process.started
    ]


def parse_process_start_time(stat: str, boot_time: float, ticks: int) -> float:
    """Return the process start time in seconds since the epoch, from field 22 of /proc/PID/stat (proc(5)).

    Raises ValueError for malformed input.
    """
    fields: Sequence[str] = stat.rpartition(")")[2].split()
    if len(fields) < 20:
        raise ValueError(f"Cannot parse /proc/PID/stat: {stat[:80]!r}.")
    return boot_time + int(fields[19]) / ticks


def parse_boot_time(stat: str) -> float:
    """Return the boot time from /proc/stat in seconds since the epoch. Raises ValueError if it is missing."""
    for line in stat.splitlines():
        if line.startswith("btime "):
            return float(line.split()[1])
    raise ValueError("/proc/stat has no btime line.")
