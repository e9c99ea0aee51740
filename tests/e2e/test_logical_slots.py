# SPDX-License-Identifier: Apache-2.0
"""Change data capture with pg_recvlogical and Debezium, through switchovers, failovers and restores."""

from __future__ import annotations

import contextlib
import json
import os
import re
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from support import backups, workload
from support.lab import Lab, eventually
from support.ledger import READ_WRITE_PORT, Ledger
from support.snapshots import POSTGRESQL

pytestmark = [pytest.mark.snapshot(POSTGRESQL), pytest.mark.shared]
SLOT = {"name": "ledger", "database": "orderdb", "plugin": "test_decoding"}
STORE = {"name": "orders", "database": "orderdb", "cdc": True}
SLOTS = "SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'logical' ORDER BY 1"
ACTIVE = "SELECT count(*) FROM pg_replication_slots WHERE slot_type = 'logical' AND active"
# Each start resumes at the slot's position. pg_recvlogical's own loop would resume at the last position that it has seen.
CONSUMER = (
    "systemd-run --unit=consumer-{slot} --property=Restart=always --property=RestartSec=1 --property=StartLimitIntervalSec=0"
    " --property=EnvironmentFile=/srv/orders_cdc/environment pg_recvlogical --dbname=orderdb --slot={slot}"
    " --start --no-loop --status-interval=1 --fsync-interval=1 --file=/srv/{slot}.out {options}"
)
DEBEZIUM = os.environ.get("HOLDFAST_DEBEZIUM")
# Prints each change as JSON. The arguments are the engine's properties.
DEBEZIUM_ENGINE = """
import io.debezium.engine.DebeziumEngine;
import io.debezium.engine.format.Json;

public class Engine {
    public static void main(String[] arguments) {
        var properties = new java.util.Properties();
        for (var argument : arguments) properties.put(argument.split("=", 2)[0], argument.split("=", 2)[1]);
        DebeziumEngine.create(Json.class).using(properties).notifying(change -> System.out.println(change.value())).build().run();
    }
}
"""


def wait_for_slots(lab: Lab, expected: str = "ledger\norders_cdc") -> None:
    def slots() -> set[str]:
        return {host.run("psql -XAtU postgres -c %s", SLOTS).stdout.strip() for host in lab.hosts.values()}

    assert eventually(slots, {expected}.__eq__, 120) == {expected}
    lab.wait_for_replicas()
    roles = eventually(lambda: {member["Role"] for member in lab.members()}, lambda found: "Replica" not in found)
    assert roles == {"Leader", "Quorum Standby"}


def declare(lab: Lab, **changes: Any) -> Lab:
    inventory = lab.directory / "slots.json"
    variables = {"patroni_logical_slots": [SLOT], "patroni_event_stores": [STORE], **changes}
    inventory.write_text(json.dumps({"all": {"vars": variables}}))
    return lab.including(inventory)


@pytest.fixture
def cdc(lab: Lab) -> Lab:
    """The lab with two slots. Adding them must restart each replica once, and one after the other."""
    lab = declare(lab)
    if lab.sql(SLOTS):
        return lab
    done = lab.play("site", "--tags=tls,patroni")
    assert "must be restarted with wal_level=logical" in done.stdout + done.stderr
    lab.play("update", "--tags=patroni", update_packages=False)
    since = lab.backup.check_output("date +@%s")
    with Ledger.pooled(lab, clients=1, pause=0.2) as ledger:
        lab.play("site")
        wait_for_slots(lab)
        lab.play("endpoints", endpoints_path="/srv/NAME")
        assert lab.play("site", "--tags=patroni").changes == {}
    assert ledger.errors == []
    journal = f"journalctl --unit=patroni --since={since} --output=short-unix"
    pattern = r"(?m)^([\d.]+) .*(fast shutdown|started streaming)"
    events = sorted(event for host in lab.hosts.values() for event in re.findall(pattern, host.check_output(journal)))
    assert re.fullmatch("(fast shutdown(started streaming)+){2}", "".join(text for _time, text in events)), events
    print(f"Adding the slots delayed a commit by at most {ledger.longest_wait():.1f} s")
    subprocess.run(["docker", "cp", lab.secrets / "endpoints/orders_cdc", f"{lab.name}-backup1:/srv"], check=True)
    return lab


@contextlib.contextmanager
def consumers(lab: Lab) -> Iterator[None]:
    """Stream the ledger's slot, and the one in Debezium's settings."""
    debezium = json.loads(lab.backup.file("/srv/orders_cdc/debezium.json").content)["config"]
    assert (debezium["database.port"], lab.backup.file(debezium["database.sslkey"]).exists) == (
        str(READ_WRITE_PORT),
        True,
    )
    options = f"--option=proto_version=1 --option=publication_names={debezium['publication.name']}"
    lab.backup.check_output(CONSUMER.format(slot="ledger", options=""))
    lab.backup.check_output(CONSUMER.format(slot=debezium["slot.name"], options=options))
    try:
        yield
    finally:
        lab.backup.check_output("systemctl stop 'consumer-*'")


def wait_for_consumers(lab: Lab) -> None:
    wait_for_slots(lab)
    assert eventually(lambda: lab.sql(ACTIVE), "2".__eq__) == "2"


def received(lab: Lab) -> list[tuple[int, int]]:
    rows = re.findall(
        r"ledger: INSERT: client\S+:(\d+) number\S+:(\d+)", lab.backup.file("/srv/ledger.out").content_string
    )
    return [(int(client), int(number)) for client, number in rows]


def test_consumer_misses_nothing_in_switchovers_and_failovers(cdc: Lab) -> None:
    # The fixture's ledger used the same keys.
    cdc.sql("SELECT pg_replication_slot_advance('ledger', pg_current_wal_lsn())", "orderdb")
    with consumers(cdc):
        with Ledger.pooled(cdc, clients=2, pause=0.1) as ledger:
            for _number in range(2):
                wait_for_consumers(cdc)
                former = cdc.leader()
                cdc.play("switchover")
                assert cdc.leader() != former
            assert ledger.errors == []
            print(f"Clients waited at most {ledger.longest_wait():.1f} s in a switchover")
            for _number in range(2):
                wait_for_consumers(cdc)
                workload.fail_over(cdc)
            wait_for_consumers(cdc)
        acknowledged = {(write.client, write.number) for write in ledger.acknowledged}
        rows = eventually(lambda: received(cdc), acknowledged.issubset)
        print(f"{len(acknowledged)} acknowledged commits, {len(rows) - len(set(rows))} duplicates")
        assert (acknowledged - set(rows), ledger.lost()) == (set(), [])
        workload.assert_check_passes(cdc)


def test_switchover_does_not_wait_for_a_consumer_that_confirms_nothing(cdc: Lab) -> None:
    cdc.sql("ALTER ROLE orders_cdc SET wal_sender_timeout = 0")
    with consumers(cdc), Ledger.pooled(cdc, clients=1) as ledger:
        wait_for_consumers(cdc)
        cdc.backup.check_output("systemctl kill --signal=STOP 'consumer-*'")
        cdc.play("switchover")
    assert ledger.errors == []
    cdc.sql("ALTER ROLE orders_cdc RESET wal_sender_timeout")


@contextlib.contextmanager
def run_debezium(lab: Lab, directory: Path) -> Iterator[Callable[[], set[int]]]:
    """Run the connector with the generated settings. Yield a function that returns the markers that it has delivered."""
    exported = lab.secrets / "endpoints/orders_cdc"
    settings = json.loads((exported / "debezium.json").read_text().replace("/srv/orders_cdc", str(exported)))
    properties = settings["config"] | {"name": settings["name"], "offset.storage.file.filename": directory / "offsets"}
    program, output = directory / "Engine.java", directory / "output"
    program.write_text(DEBEZIUM_ENGINE)
    command = ["java", "-cp", f"{DEBEZIUM}/*", str(program), *(f"{name}={value}" for name, value in properties.items())]
    with output.open("w") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:

        def read_markers() -> set[int]:
            assert process.poll() is None, output.read_text()[-5000:]
            return set(map(int, re.findall(r'"after":{"marker":(\d+)', output.read_text())))

        try:
            yield read_markers
        finally:
            process.kill()


@pytest.mark.skipif(not DEBEZIUM, reason="not run: set HOLDFAST_DEBEZIUM to a directory with Debezium's JARs")
def test_idle_debezium_does_not_delay_a_switchover(cdc: Lab, tmp_path: Path) -> None:
    cdc.sql("SET ROLE orders; CREATE TABLE events.markers AS SELECT 0 AS marker", "orderdb")
    active = f"{ACTIVE} AND slot_name = 'orders_cdc'"
    # The ledger's table is not published, so the connector is idle while the WAL advances.
    with run_debezium(cdc, tmp_path) as read_markers, Ledger.pooled(cdc, clients=1, pause=0.1) as ledger:
        assert eventually(read_markers, bool, 120) == {0}
        for marker in (1, 2, 3):
            wait_for_slots(cdc)
            assert eventually(lambda: cdc.sql(active), "1".__eq__) == "1"
            former = cdc.hosts[cdc.leader()]
            cdc.play("switchover")
            journal = former.check_output("journalctl --unit=patroni --output=short-unix")
            times = re.findall(r"(?m)^([\d.]+) .*(?:fast shutdown request|database system is shut down)", journal)
            print(f"The shutdown took {float(times[-1]) - float(times[-2]):.1f} s")
            cdc.sql(f"INSERT INTO events.markers VALUES ({marker})", "orderdb")
            assert eventually(lambda: max(read_markers()), marker.__eq__, 120) == marker
    print(f"Clients waited at most {ledger.longest_wait():.1f} s in a switchover")
    assert (ledger.errors, ledger.lost()) == ([], [])


def test_restore_is_reported_and_only_an_absent_slot_is_dropped(cdc: Lab) -> None:
    backups.run(cdc, "now", "--engines", "postgresql")
    cdc.play("restore_postgresql", confirm_restore=cdc.cluster, restore_type="latest")
    wait_for_slots(cdc)
    leader = cdc.leader()
    cdc.hosts[leader].check_output("runuser -u postgres touch /var/lib/postgresql/17/lab/holdfast-slot-orders_cdc")
    assert list(workload.read_findings(cdc, "slot_recreated")) == [f"{leader}, slot ledger"]

    backups.run(cdc, *backups.build_job_arguments("logical", databases=["orderdb"]))
    done = cdc.play("restore_logical", expect="failure", restore_database="orderdb", restore_replace=True)
    assert "would remain attached to the replaced database" in done.failures
    workload.assert_rejected(
        cdc,
        "would prevent PostgreSQL from starting",
        "site",
        "--tags=patroni",
        patroni_logical_slots=[],
        patroni_event_stores=[],
    )
    declare(cdc, patroni_logical_slots=[]).play("site", "--tags=patroni")
    assert list(workload.read_findings(cdc, "slot_undeclared")) == [f"{leader}, slot ledger"]
    declare(cdc, patroni_logical_slots=[{**SLOT, "state": "absent"}]).play("site", "--tags=patroni")
    wait_for_slots(cdc, "orders_cdc")
