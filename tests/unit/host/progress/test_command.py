# SPDX-License-Identifier: Apache-2.0
"""The errors of child processes."""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.host.progress.command import run_program

# The output of pg_dump 17 for a database that has more tables than the lock table can hold.
OUTPUT = f"""pg_dump: error: query failed: ERROR:  out of shared memory
HINT:  You might need to increase "max_locks_per_transaction".
pg_dump: detail: Query was: LOCK TABLE {", ".join(f"app.t{number}" for number in range(8000))} IN ACCESS SHARE MODE
"""


def test_long_line_does_not_displace_the_cause_of_an_error() -> None:
    with pytest.raises(OperationError, match=r"(?s)max_locks_per_transaction.*LOCK TABLE.*ACCESS SHARE MODE") as raised:
        run_program(["sh", "-c", "cat >&2; exit 1"], given=OUTPUT)
    assert len(str(raised.value)) < 1600
