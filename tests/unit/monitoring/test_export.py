# SPDX-License-Identifier: Apache-2.0
"""The files exported for an external Prometheus before certificates exist."""

from __future__ import annotations

import re
from pathlib import Path

import yaml
from support import plans

ROOT = Path(__file__).resolve().parents[3]
TASKS = ROOT / "roles/monitoring/tasks/export.yml"


def play(directory: Path, *options: str) -> int:
    """Run the tasks that write dashboards and certificates into `directory`/export; return how many tasks changed something."""
    (block,) = yaml.safe_load(TASKS.read_text(encoding="utf-8"))
    tasks = [{**block, "block": [task for task in block["block"] if "scrape.yml" not in str(task)]}]
    done = plans.play(tasks, "db1", *options, monitoring_export_dir=directory / "export", tls_dir=directory / "tls")
    assert done.returncode == 0, done.stdout + done.stderr
    return int(re.findall(r"changed=(\d+)", done.stdout)[-1])


def test_check_mode_reports_certificates_that_do_not_exist_yet(tmp_path: Path) -> None:
    export = tmp_path / "export"
    (export / "dashboards").mkdir(parents=True)
    for directory in (export, export / "dashboards"):
        directory.chmod(0o700)
    # Dashboards and certificates.
    assert play(tmp_path, "--check") == 2
    assert [path.name for path in export.rglob("*")] == ["dashboards"]
