# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Track the progress output of a running command."""

from __future__ import annotations

import subprocess
from collections import deque
from collections.abc import Sequence
from typing import Any

from ..process import ChildProcess
from .estimate import PERCENT, is_diagnostic_line, parse_percent
from .progress_file import ProgressFile

# Number of trailing output lines to keep, excluding progress lines.
KEPT_LINES = 200


def run_with_progress(command: Sequence[str], operation: str, **options: Any) -> tuple[int, str]:
    """Run a command and publish its progress. Return its exit status and the tail of its other output.

    `operation` is the progress label, and `options` are passed to ChildProcess. Raises OSError, subprocess.SubprocessError.
    """
    output: deque[str] = deque(maxlen=KEPT_LINES)
    with (
        ProgressFile(operation, unit=PERCENT, total=100) as note,
        ChildProcess(
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace", cwd="/", **options
        ) as process,
    ):
        try:
            # Text mode also splits on carriage returns, which commands use to overwrite their progress line.
            for line in process.stdout or ():
                done = parse_percent(line)
                if done is not None:
                    note.publish(done)
                elif is_diagnostic_line(line):
                    output.append(line)
            return process.wait(), "".join(output)
        except BaseException:
            process.kill()
            raise
