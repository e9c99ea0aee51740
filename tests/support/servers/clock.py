# SPDX-License-Identifier: Apache-2.0
"""Times that separate the versions in an object store."""

from __future__ import annotations

import datetime
import time


def note_time() -> str:
    """Return a whole second that lies between what came before and what follows."""
    # Some stores report the time of a version in whole seconds.
    time.sleep(1.1)
    moment = datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    time.sleep(1.1)
    return moment
