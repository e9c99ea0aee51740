# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Inspect a watchdog device without opening it, because opening would arm it."""

from __future__ import annotations

import contextlib
import glob
import os
from pathlib import Path
from typing import Any

from ..files import observe
from ..files.content import read_text

# This is an alias of /dev/watchdog0 (Documentation/watchdog/watchdog-kernel-api.rst).
DEFAULT_DEVICE = "/dev/watchdog"


def inspect_watchdog(device: str) -> dict[str, Any]:
    """Return `present`, and for a missing device `softdog`: whether loading that module would provide it.

    A device that is present has `owner`, `holder` (the name of the process that has it open, if any) and `nowayout`.
    """
    if not Path(device).is_char_device():
        modules = read_text(f"/lib/modules/{os.uname().release}/modules.dep")
        return {"present": False, "softdog": "/softdog.ko" in modules and _get_device_name(device) == "watchdog0"}
    name = _get_device_name(os.path.realpath(device))
    return {
        "present": True,
        "owner": observe.read_actual_file_state(os.path.realpath(device)).owner,
        "holder": _find_process_using_device(name),
        "nowayout": read_text(f"/sys/class/watchdog/{name}/nowayout").strip() == "1",
    }


def _get_device_name(device: str) -> str:
    return "watchdog0" if device == DEFAULT_DEVICE else device.removeprefix("/dev/")


def _find_process_using_device(name: str) -> str:
    for descriptor in glob.iglob("/proc/[0-9]*/fd/*"):
        # A process can close a file or exit at any time.
        with contextlib.suppress(OSError):
            if _get_device_name(os.readlink(descriptor)) == name:
                return read_text(f"{Path(descriptor).parents[1]}/comm").strip()
    return ""
