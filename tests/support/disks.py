# SPDX-License-Identifier: Apache-2.0
"""Disks that can lose power. Killing a container keeps the page cache, so it cannot reveal a missing fsync."""

from __future__ import annotations

import fcntl
import os
import struct
import subprocess
from collections.abc import Collection
from dataclasses import dataclass
from pathlib import Path

from support import ROOT

# include/uapi/linux/ext4.h
EXT4_IOC_SHUTDOWN = 0x8004587D
EXT4_GOING_FLAGS_NOLOGFLUSH = 2


@dataclass(frozen=True)
class Disk:
    """An ext4 file system in a sparse image file, and its mount point on this machine. Requires root."""

    path: Path

    @property
    def image(self) -> Path:
        """The file that holds the file system."""
        return self.path.with_name(f"{self.path.name}.img")

    def create(self) -> Disk:
        """Create an empty file system and mount it."""
        self.remove()
        self.path.mkdir(parents=True, exist_ok=True)
        options = ["-q", "-E", "assume_storage_prezeroed=1"]
        subprocess.run(["mkfs.ext4", *options, self.image, "16G"], check=True, stdout=subprocess.DEVNULL)
        self.mount()
        return self

    def mount(self) -> None:
        """Mount the file system. The long commit interval keeps the kernel from hiding a missing fsync."""
        subprocess.run(["mount", "-o", "loop,commit=300", self.image, self.path], check=True)

    def unmount(self) -> None:
        """Unmount the file system if it is mounted."""
        if subprocess.run(["findmnt", "--mountpoint", self.path], capture_output=True, check=False).returncode == 0:
            subprocess.run(["umount", self.path], check=True)

    def cut_power(self) -> None:
        """Discard everything that has not been flushed. All I/O fails until `restore_power`.

        Raises:
            RuntimeError: The disk is not mounted, for example because this machine has restarted since it was created.
        """
        # The request applies to whichever file system holds the path, which would be this machine's own.
        if not self.path.is_mount():
            raise RuntimeError(f"{self.path} is not mounted. Delete {self.image} and run the test again.")
        descriptor = os.open(self.path, os.O_RDONLY)
        try:
            fcntl.ioctl(descriptor, EXT4_IOC_SHUTDOWN, struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))
        finally:
            os.close(descriptor)

    def restore_power(self) -> None:
        """Mount the file system again, which replays its journal. No process may still use it."""
        self.unmount()
        self.mount()

    def remove(self) -> None:
        """Delete the file system."""
        self.unmount()
        self.image.unlink(missing_ok=True)


def get_host_disk(lab: str, name: str) -> Disk:
    """Return a disk that is removed with the lab."""
    return Disk(ROOT / ".cache/disks" / lab / name)


def power_off(lab: str, hosts: Collection[str]) -> None:
    """Stop hosts at once. Those that have a disk lose what they have not flushed."""
    subprocess.run(["docker", "kill", *(f"{lab}-{host}" for host in hosts)], check=True, capture_output=True)
    disks = [disk for host in hosts if (disk := get_host_disk(lab, host)).image.exists()]
    for disk in disks:
        disk.cut_power()
    for disk in disks:
        disk.restore_power()


def power_on(lab: str, hosts: Collection[str]) -> None:
    """Start hosts, without waiting for their services."""
    subprocess.run(["docker", "start", *(f"{lab}-{host}" for host in hosts)], check=True, capture_output=True)
