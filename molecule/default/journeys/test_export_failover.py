# SPDX-License-Identifier: Apache-2.0
"""An export of events loses the primary that it reads, under the fault campaign's clients, and ends with a whole archive."""

from __future__ import annotations

import json
import time
from concurrent.futures import ThreadPoolExecutor

from event_stores import DATA, EVENTS, without_rows
from faults import breakage, campaign, verdicts
from faults.clients import Clients
from faults.history import History
from faults.lab import Lab as Victims
from lab_access import Lab, ansible_playbook, eventually, failures, last_message, patroni_leader, psql, script

COUNT = 100_000
# Bytes a second: the archive has 7 MB, far more than sockets and pipes hold when the host dies.
RATE = 150_000
DIGEST = "SELECT count(*), md5(string_agg(md5(e::text), '' ORDER BY seq_id)) FROM events.mt_events e"
READING = "SELECT count(*) FROM pg_stat_progress_copy WHERE datname = 'exported' AND tuples_processed > 0"


def play(name: str, **options: object) -> dict[str, object]:
    """Run a playbook with its own variables to its good end; return what it told."""
    variables = {f"{name}_{key}": value for key, value in options.items()}
    done = ansible_playbook(f"playbooks/{name}.yml", "--extra-vars", json.dumps(variables))
    assert done.returncode == 0, failures(done)
    return last_message(done)


def test_an_export_continues_on_another_member(lab: Lab) -> None:
    first, name = patroni_leader(lab), f"failover{int(time.time())}"
    primary = lab.hosts[first]
    for database in ("exported", "imported"):
        script(primary, f"DROP DATABASE IF EXISTS {database}; CREATE DATABASE {database};")
        script(primary, without_rows((DATA / "marten-9.58.0/guid.sql").read_text()), database)
    script(primary, EVENTS.format(events=COUNT, lines=6), "exported")
    before = psql(primary, DIGEST, "exported")
    victims, history = Victims(), History()
    victims.await_health(campaign.READY)
    campaign.prepare(victims)
    with Clients(victims, history), ThreadPoolExecutor(1) as beside:
        export = beside.submit(play, "events_export", database="exported", archive=name, source="primary", rate=RATE)
        assert eventually(lambda: int(psql(primary, READING)), bool, 180)
        wound, struck = breakage.host("kill", lambda _lab: victims.machines[first])(victims), time.monotonic()
        try:
            made = export.result()
            print(f"the export ended {time.monotonic() - struck:.0f} s after its primary: {made['totals']}")
        finally:
            wound.heal()
            victims.await_health(300, spread=False)
    manifest = json.loads(lab.backup.check_output(f"cat {made['path']}/manifest.json"))
    assert manifest["archive"]["source"]["host"] != lab.addresses[first]
    assert verdicts.judge(victims, history)[0] == []
    play("events_import", database="imported", archive=name)
    primary = lab.hosts[patroni_leader(lab)]
    assert psql(primary, DIGEST, "imported") == before
    script(primary, "DROP DATABASE exported WITH (FORCE); DROP DATABASE imported WITH (FORCE);")
