# SPDX-License-Identifier: Apache-2.0
"""Run psycopg's test suite directly on PostgreSQL and through a pool, and report the tests that fail only through the pool.

    HOLDFAST_PSYCOPG=DIRECTORY python -m drivers.psycopg_suite

DIRECTORY is the source tree of psycopg VERSION (its packages do not include the tests). Asynchronous and slow tests are skipped.
"""

from __future__ import annotations

import os
import pathlib
import subprocess
import sys
from xml.etree import ElementTree

from drivers.catalog import CACHE
from drivers.deployment import Deployment

VERSION = "3.3.4"
PYTHON = CACHE / "psycopg/bin/python"
# Known failures through a transaction pool, grouped by cause. The last two groups passed in `fast` mode.
KNOWN = {
    "end or compare a backend by the number that the pool made up": (
        "test_broken", "test_check_connection", "test_connect_check", "test_connect_no_check", "test_getconn_check",
        "test_context_inerror_rollback_no_clobber", "test_right_exception_on_server_disconnect", "test_stats_check",
    ),
    "LISTEN": ("test_first_notify_not_lost", "test_notify", "test_notify_handlers", "test_stop_after_batch"),
    "use a WITH HOLD cursor, which the pool closes when the transaction ends": ("test_hold",),
    "expect PostgreSQL's spelling of an encoding": ("test_encoding_env_var",),
    "read pg_prepared_statements": ("test_auto_prepare", "test_evict_lru_deallocate", "test_prepared"),
    "count round trips, and pass when run apart": ("test_executemany_trace_returning",),
    # With psycopg 3.3.9, its statements raised PipelineAborted in 367 of 1,500 runs on PostgreSQL and in 23 through the pool.
    "fail intermittently without a pool too": ("test_errors_raised_on_commit",),
    "use the unnamed statement in a later round": ("test_exec_prepared_binary_in", "test_exec_prepared_binary_out", "test_nparams_types"),
    "rely on a SET of an earlier transaction": ("test_encrypt_password_query",),
}  # fmt: skip


def install() -> None:
    """Install the pinned psycopg version and its test dependencies."""
    if not PYTHON.exists():
        subprocess.run(["python3", "-m", "venv", PYTHON.parents[1]], check=True)
    packages = [f"psycopg[binary]=={VERSION}", "psycopg-pool", "pytest", "anyio", "pproxy"]
    subprocess.run([PYTHON, "-m", "pip", "install", "--quiet", *packages], check=True)


def run_suite(source: pathlib.Path, tier: Deployment, port: int) -> tuple[int, set[str]]:
    """Run the tests on a port; return how many ran and which failed."""
    report = tier.directory / f"{port}.xml"
    words = " ".join(f"{key}={value}" for key, value in tier.access(port).items())
    subprocess.run(
        [PYTHON, "-m", "pytest", "-q", "--ignore-glob=*_async*.py", "-m", "not slow", f"--test-dsn={words}",
         f"--junit-xml={report}", "tests"],
        cwd=source, stdout=subprocess.DEVNULL, env={**os.environ, "ANSIBLE_CONFIG": "", "PYTHONPATH": "", "PYTEST_ADDOPTS": ""},
        check=False,
    )  # fmt: skip
    ran = [case for case in ElementTree.parse(report).iter("testcase") if case.find("skipped") is None]
    failed = {
        f"{case.get('classname')}::{case.get('name')}"
        for case in ran
        if case.find("failure") is not None or case.find("error") is not None
    }
    return len(ran), failed


def find_known_reason(name: str) -> str:
    """Return why a test (`module::function[case]`) is known to fail through the pool, empty if it is not."""
    function = name.partition("::")[2].partition("[")[0]
    return next((reason for reason, functions in KNOWN.items() if function in functions), "")


def main() -> int:
    """Compare the direct and pooled runs. Return 1 if there are new pool-only failures."""
    source = pathlib.Path(os.environ.get("HOLDFAST_PSYCOPG", ""))
    if not (source / "tests/fix_db.py").exists():
        sys.exit(f"HOLDFAST_PSYCOPG names no source of psycopg {VERSION}; set it, then run again")
    install()
    with Deployment() as tier:
        bouncer = tier.start_pgbouncer("trixie", {})
        count, direct = run_suite(source, tier, tier.primary.port)
        pooled_count, pooled = run_suite(source, tier, bouncer.port)
    print(
        f"on PostgreSQL {count - len(direct)} of {count} pass, through the pool {pooled_count - len(pooled)} of {pooled_count}"
    )
    reasons = {name: find_known_reason(name) for name in sorted(pooled - direct)}
    for name, reason in reasons.items():
        print(f"{name}: {reason or 'NEW'}")
    return 0 if all(reasons.values()) else 1


if __name__ == "__main__":
    sys.exit(main())
