# SPDX-License-Identifier: Apache-2.0
"""Run a program that downloads what a test needs. Package managers can wait forever for a connection that has stalled."""

from __future__ import annotations

import os
import signal
import subprocess
import tempfile
from collections.abc import Mapping, Sequence

# The largest download takes about 30 s.
SECONDS = 240
ATTEMPTS = 3


def download(command: Sequence[str], environment: Mapping[str, str] | None = None, seconds: float = SECONDS) -> str:
    """Return the standard output of an idempotent command, which is killed and repeated if it does not end in time."""
    for _attempt in range(ATTEMPTS):
        # A pipe would stay open for as long as any process that the command has started.
        with tempfile.TemporaryFile("w+") as output:
            process = subprocess.Popen(
                command, env=environment, stdin=subprocess.DEVNULL, stdout=output, start_new_session=True
            )
            try:
                status = process.wait(seconds)
            except subprocess.TimeoutExpired:
                continue
            finally:
                if process.poll() is None:
                    os.killpg(process.pid, signal.SIGKILL)
                    process.wait()
            assert status == 0, f"{' '.join(command)} failed with status {status}"
            output.seek(0)
            return output.read()
    raise AssertionError(f"{' '.join(command)} did not finish within {seconds} s in {ATTEMPTS} attempts")
