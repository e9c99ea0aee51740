# SPDX-License-Identifier: Apache-2.0
"""A power cut never reaches the file systems of the machine that runs the tests."""

from __future__ import annotations

from pathlib import Path
from unittest import mock

import pytest
from support.disks import Disk


def test_disk_that_is_not_mounted_is_not_shut_down(tmp_path: Path) -> None:
    # Without the mock, a regression would shut down the file system that holds tmp_path.
    with mock.patch("fcntl.ioctl") as ioctl, pytest.raises(RuntimeError, match="is not mounted"):
        Disk(tmp_path).cut_power()
    ioctl.assert_not_called()
