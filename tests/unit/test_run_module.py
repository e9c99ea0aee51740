# SPDX-License-Identifier: Apache-2.0
"""The servers that run modules for the tests."""

from __future__ import annotations

import multiprocessing
import threading
import time

from support.servers import run_module


def test_server_stops_while_a_forked_process_holds_its_pipe() -> None:
    server = run_module._Server("backup_info")
    child = multiprocessing.get_context("fork").Process(target=time.sleep, args=(60,))
    child.start()
    closing = threading.Thread(target=server.close)
    try:
        closing.start()
        closing.join(30)
        assert not closing.is_alive()
    finally:
        child.kill()
        child.join()
