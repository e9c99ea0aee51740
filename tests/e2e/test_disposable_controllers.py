# SPDX-License-Identifier: Apache-2.0
"""A cluster's whole life, with a new controller for every playbook run."""

from __future__ import annotations

import re
import subprocess
import time
from collections.abc import Mapping
from fnmatch import fnmatchcase
from pathlib import Path

import psycopg
import pytest
from support import ROOT, backups, workload
from support.controller import OPERATOR, DisposableControllers, build_image, find_secrets
from support.lab import Lab, eventually
from support.servers import object_stores
from support.snapshots import BARE, create_hosts
from support.ssh import enable_ssh

pytestmark = pytest.mark.snapshot(BARE)
ALL_FILES = "/etc /var /root /home /tmp /run /dev/shm /srv /opt /usr/local --exclude-dir=apt"
LOCK_EXPIRED = 'test -z "$(find /run/holdfast -name run.lock -newermt "-61 seconds")"'


def query(lab: Lab, statement: str, user: str = "orderuser") -> list[tuple[object, ...]]:
    """Run a statement through the virtual IP with the current password and certificate."""
    (lab.directory / "connection.env").write_text(
        f"PGUSER={user}\nPGPASSWORD={lab.secret(f'postgresql_user_{user}')}\n"
    )
    with lab.connect() as connection:
        return connection.execute(statement).fetchall()


def list_undocumented_secrets(lab: Lab, secrets: Mapping[str, str]) -> list[str]:
    """Search all files of the hosts, and describe each secret that is outside the places in docs/security.md."""
    table = (ROOT / "docs/security.md").read_text().partition("### Secrets on the hosts")[2].partition("\n## ")[0]
    rows = [[re.findall("`(.+?)`", cell) for cell in row] for row in re.findall(r"^\| (`.+) \| (.+) \|$", table, re.M)]

    def is_documented(host: str, path: str, name: str) -> bool:
        return any(
            any(fnmatchcase(path, one) for one in paths)
            and any(fnmatchcase(name, one.replace("HOST", host)) for one in names)
            for paths, names in rows
        )

    problems = []
    for host in lab.all_hosts:
        found = find_secrets(f"{lab.name}-{host}", ALL_FILES, secrets)
        assert found, "the search must at least find the host's own keys"
        problems += [
            f"{host}:{path}: {name}" for path in found for name in found[path] if not is_documented(host, path, name)
        ]
    return problems


def test_each_operation_runs_from_a_new_container(lab: Lab, tmp_path: Path) -> None:
    with object_stores.run_locked_store(
        object_stores.find_own_address(lab.addresses["node1"]), tmp_path, ["s3:*"]
    ) as store:
        backups.install_store_ca(lab, store)
        variables = {
            "pgbackrest_repositories": [
                {"name": "main", "type": "host"},
                {"name": "s3", **backups.build_s3_entry(store)},
            ],
            "backup_offsite": [{"name": "files", "prefix": "files", **backups.build_s3_entry(store)}],
        }
        controllers = DisposableControllers(enable_ssh(lab), build_image(), variables)
        controllers.play("site")
        lab.sql("SET ROLE orderuser; CREATE TABLE marks AS SELECT 'before' AS name", "orderdb")
        assert query(lab, "TABLE marks") == [("before",)]

        controllers.variables["patroni_users"] = [
            {"name": "orderuser"},
            {"name": "reports", "member_of": ["orderuser"]},
        ]
        controllers.play("site")
        assert query(lab, "SELECT current_user", "reports") == [("reports",)]
        first = controllers.read_secrets()

        controllers.play("rotate_passwords")
        controllers.play("rotate_passwords", rotate_passwords_finish=True)
        assert query(lab, "TABLE marks") == [("before",)]
        with pytest.raises(psycopg.OperationalError, match="authentication failed"):
            lab.connect(password=first["postgresql_user_orderuser"])

        old_cas = workload.read_trusted_cas(lab)
        for step in ("begin", "switch", "finish"):
            controllers.play("rotate_certificates", rotate_certificates_ca=step)
            assert query(lab, "TABLE marks") == [("before",)]
        assert not set(old_cas) & set(workload.read_trusted_cas(lab))

        backups.run(lab, "now", "--upload")
        lab.sql(
            "SELECT pg_create_restore_point('point'); UPDATE marks SET name = 'after'; SELECT pg_switch_wal()",
            "orderdb",
        )
        target = {"confirm_restore": "lab", "restore_type": "name", "restore_target": "point"}
        controllers.kill("restore_postgresql", "Stop the primary, then restore and verify the backup", **target)
        killed = time.monotonic()
        status = controllers.play("status")
        assert re.search(rf"{OPERATOR} +\w+ +restore_postgresql.yml +0a1b2c3 +unfinished", status), status
        for host in lab.hosts.values():
            assert eventually(lambda host=host: host.run(LOCK_EXPIRED).rc == 0, bool, 90)  # type: ignore[misc]
        print(f"the lock expired {time.monotonic() - killed:.0f} s after the controller was killed")
        controllers.play("restore_postgresql", **target)
        assert query(lab, "TABLE marks") == [("before",)]

        last = controllers.read_secrets()
        problems = list_undocumented_secrets(lab, last)
        backups.run_pgbackrest(lab, "check")
        subprocess.run(["docker", "rm", "--force", *(f"{lab.name}-{host}" for host in lab.all_hosts)], check=True)
        create_hosts(lab)
        backups.install_store_ca(lab, store)
        controllers.lab = enable_ssh(lab)
        controllers.play("disaster_recovery", confirm_restore="lab")
        assert controllers.read_secrets() == last
        assert query(lab, "TABLE marks", "reports") == [("before",)]
        assert problems + list_undocumented_secrets(lab, last) == []
