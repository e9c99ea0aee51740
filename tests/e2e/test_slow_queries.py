# SPDX-License-Identifier: Apache-2.0
"""A slow query and a blocked session appear in the status and the report, and logs are limited in size."""

from __future__ import annotations

import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from support.lab import Lab
from support.snapshots import POSTGRESQL

PRIVATE = "customer@example.net"


@pytest.mark.e2e("status", "report", seconds=15)
@pytest.mark.nondestructive
def test_slow_query_and_blocked_session_are_shown_without_parameters(lab: Lab, tmp_path: Path) -> None:
    lab.sql("SELECT pg_stat_statements_reset()")
    with lab.connect() as waiter, ThreadPoolExecutor() as pool, lab.connect() as holder, holder.transaction():
        holder.execute("SELECT pg_sleep(1.2), %s::text", [PRIVATE])
        assert PRIVATE not in (log := lab.hosts[lab.leader()].check_output("journalctl --unit patroni --since -1min"))
        assert re.search(r"duration: .*pg_sleep", log)
        ((pid, _lock),) = holder.execute("SELECT pg_backend_pid(), pg_advisory_xact_lock(45)")
        pool.submit(waiter.execute, f"SELECT pg_advisory_xact_lock(45), '{PRIVATE}'")
        status = lab.play("status", status_queries=True, status_tuning=True).stdout
        lab.play("report", report_file=tmp_path / "report.html")
    for output in (status, re.sub("<[^>]*>", " ", (tmp_path / "report.html").read_text())):
        assert re.search(r"orderdb +orderuser +1 +[\d.]+ s .*SELECT pg_sleep\(\$\d\)", output), output
        assert re.search(rf"\d +{pid} +orderdb +orderuser +active .*pg_advisory_xact_lock\(\?\), \?", output), output
        assert PRIVATE not in output
        assert lab.leader() in output
    assert re.search(r"shared_buffers +256MB +1/4 of 1024 MiB of memory", status)
    assert re.search(r"patroni_workload +oltp", status)


@pytest.mark.snapshot(POSTGRESQL)
def test_logs_are_limited(lab: Lab) -> None:
    lab.play("site", "--tags=host", host_journal_size=96)
    host, log = lab.hosts[lab.leader()], "/var/log/pgbackrest/large.log"
    assert re.search(r"max 96(\.0)?M", host.check_output("journalctl --unit systemd-journald"))
    lab.sql("DO $$ BEGIN RAISE LOG 'after the restart of journald'; END $$")
    host.check_output(f"runuser -u postgres -- truncate --size 51M {log} && systemctl start logrotate")
    assert (host.file(log).size, host.file(f"{log}.1.gz").exists) == (0, True)
    assert "after the restart of journald" in host.check_output("journalctl --unit patroni")
