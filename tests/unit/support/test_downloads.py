# SPDX-License-Identifier: Apache-2.0
"""A download that stalls does not stall the test run."""

from __future__ import annotations

from pathlib import Path

import pytest
from support.downloads import download


def test_stalled_download_is_repeated(tmp_path: Path) -> None:
    script = f"if [ -e {tmp_path}/tried ]; then echo complete; else touch {tmp_path}/tried; sleep 600; fi"
    assert download(["sh", "-c", script], seconds=2) == "complete\n"


def test_download_that_never_ends_fails() -> None:
    with pytest.raises(AssertionError, match="did not finish"):
        download(["sleep", "600"], seconds=0.1)
