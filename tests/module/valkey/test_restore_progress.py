# SPDX-License-Identifier: Apache-2.0
"""A restore that takes minutes says how far it is, and how long it will still take."""

from __future__ import annotations

import os
import re
from pathlib import Path

import pytest
from support.servers.run_module import run_module, start_play
from support.servers.valkey_servers import ValkeyServers

pytestmark = pytest.mark.e2e_full

# Five million keys of 1,000 bytes are 5 GB, and the test needs three times that much memory.
KEYS = int(os.environ.get("HOLDFAST_SLOW_KEYS", "5000000"))
LINE = re.compile(
    r"^  localhost: Restoring keys: ([\d,]+) of ([\d,]+) keys \(\d+ %\), [\d,]+ keys/s, (.+) left", re.MULTILINE
)


def test_a_restore_says_how_far_it_is(tmp_path: Path) -> None:
    # Alone it would not know its own address.
    settings = {"maxmemory": "0", "enable-debug-command": "yes", "cluster-announce-ip": "127.0.0.1"}
    with ValkeyServers("8.1", 1, secure=True, settings=settings) as servers:
        [port] = servers.ports
        servers.cli(port, "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
        servers.cli(port, "DEBUG", "POPULATE", str(KEYS), "key", "1000")
        desired = {"nodes": [f"127.0.0.1:{port}"], "cluster": "test", "backup_dir": str(tmp_path), **servers.login}
        run_module("valkey_backup", desired, timeout=3600)
        task = {
            "name": "Restore",
            "holdfast.persistence.valkey_restore": {
                **desired,
                "existing": "flush",
                "server_program": str(servers.programs / "valkey-server"),
            },
        }
        with start_play([task], tmp_path) as playbook:
            assert playbook.stdout is not None
            text = playbook.stdout.read()
        assert playbook.returncode == 0, text
        reported = [
            (int(done.replace(",", "")), int(total.replace(",", ""))) for done, total, _left in LINE.findall(text)
        ]
        assert len(reported) >= 3, text
        assert reported == sorted(reported)
        assert {total for _done, total in reported} == {KEYS}
        assert int(servers.cli(port, "DBSIZE")) == KEYS
