# SPDX-License-Identifier: Apache-2.0
"""The playbooks encrypt an archive of events and bring it back, and the private key stays nowhere on the backup host."""

from __future__ import annotations

import json
import time
from pathlib import Path

from event_stores import DATA, without_rows
from events.test_encryption import new_key
from lab_access import Lab, ansible_playbook, failures, patroni_leader, psql, script
from test_export_failover import DIGEST, play


def test_only_the_key_brings_an_archive_back(lab: Lab, tmp_path: Path) -> None:
    primary, name = lab.hosts[patroni_leader(lab)], f"secret{int(time.time())}"
    store = (DATA / "marten-9.58.0/guid.sql").read_text()
    for database, text in (("exported", store), ("imported", without_rows(store))):
        script(primary, f"DROP DATABASE IF EXISTS {database}; CREATE DATABASE {database};")
        script(primary, text, database)
    key, file = new_key(), tmp_path / "archives.key"
    file.write_text(key.identity)
    made = play("events_export", database="exported", archive=name, recipients=[key.recipient])
    assert lab.backup.file(f"{made['path']}/streams.copy.zst.age").exists

    wish = {"events_import_database": "imported", "events_import_archive": name}
    refused = ansible_playbook("playbooks/events_import.yml", "--extra-vars", json.dumps(wish))
    assert "no identity is given" in failures(refused)
    assert psql(primary, "SELECT count(*) FROM pg_roles WHERE rolname = 'restorer'") == "0"

    play("events_import", database="imported", archive=name, identity=str(file))
    assert psql(primary, DIGEST, "imported") == psql(primary, DIGEST, "exported")
    search = "journalctl --no-pager --output=cat | grep %s; grep -rl %s /var/log /var/lib/holdfast /etc /root /tmp /run/holdfast"
    private = key.identity.split()[-1]
    assert lab.backup.run(search, private, private).stdout == ""
    script(primary, "DROP DATABASE exported WITH (FORCE); DROP DATABASE imported WITH (FORCE);")
