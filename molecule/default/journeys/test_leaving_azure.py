# SPDX-License-Identifier: Apache-2.0
"""Actors of Akka.NET leave Azure for the running lab (docs/leaving_azure.md); Azurite on this machine stands for the account."""

from __future__ import annotations

import json
import os
from pathlib import Path

import azurite
from event_stores import DATA, without_rows
from lab_access import Lab, ansible_playbook, changes, failures, last_message, patroni_leader, script
from witness_program import Application, connection

JOURNAL = "akka-sql-1.5.73/postgresql-prefixes"
OWNED = (
    "SELECT format('ALTER TABLE %I.%I OWNER TO orderuser;', schemaname, tablename) FROM pg_tables "
    "WHERE schemaname IN ('akka_journal', 'akka_snapshots') \\gexec\n"
    "GRANT USAGE, CREATE ON SCHEMA akka_journal, akka_snapshots TO orderuser;"
)


def make_tables(lab: Lab) -> None:
    """Have the tables of the journal, as the application makes them."""
    text = "DROP SCHEMA IF EXISTS akka_journal, akka_snapshots CASCADE;\n" + without_rows(
        (DATA / f"{JOURNAL}.sql").read_text()
    )
    script(lab.hosts[patroni_leader(lab)], text + OWNED, "orderdb")


def test_actors_leave_azure(lab: Lab, tmp_path: Path) -> None:
    make_tables(lab)
    with azurite.running(tmp_path) as account:
        place = account.put("journal", "prefixes")
        options = {
            "akka_azure_migrate_database": "orderdb",
            "akka_azure_migrate_mapping": "postgresql",
            "akka_azure_migrate_table": place["table"],
            "akka_azure_migrate_container": place["container"],
            "akka_azure_migrate_offsets": {"reader": 0},
        }
        words = ("playbooks/akka_azure_migrate.yml", "--extra-vars", json.dumps(options))
        secret = {"AZURE_STORAGE_CONNECTION_STRING": place["connection_string"]}
        assert changes(ansible_playbook(*words, "--check", **secret)) == {}
        done = ansible_playbook(*words, **secret)
        assert done.returncode == 0, failures(done)
        assert last_message(done)["offsets"] == {"reader": 0}
        assert '"account-2": "account-20"' in done.stdout
        assert place["connection_string"] not in done.stdout
        again = ansible_playbook(*words, **secret)
        assert again.returncode == 0, failures(again)
        assert not last_message(again)["changed"]
    now = tmp_path / "now.json"
    reading = ("akka", "read", "--mapping", "postgresql", "--ids", "prefixes", "--streams", "30", "--out", str(now))
    with Application(connection(lab, 6432, "orderdb"), tmp_path / "read", *reading) as judge:
        judge.wait()
    truth = (DATA / "akka-azure/prefixes/truth.json").read_text()
    assert now.read_text() == truth.replace('"Mapping": "default"', '"Mapping": "postgresql"')
    assert not [
        name for name in os.listdir(lab.secrets) if name == "azure" and os.listdir(lab.secrets / name / "events")
    ]
