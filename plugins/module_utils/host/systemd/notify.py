# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Notify systemd from the main process of a service (sd_notify(3))."""

from __future__ import annotations

import os
import socket


def notify_ready() -> None:
    """Report that the service has started. Does nothing outside of systemd."""
    if address := os.environ.get("NOTIFY_SOCKET", ""):
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
            notify.connect(address.replace("@", "\0", 1))
            notify.sendall(b"READY=1")
