# SPDX-License-Identifier: Apache-2.0
"""Hosts go to the next Debian release while applications work, then PostgreSQL to its next major version.

`make release-upgrade` makes a lab of the former release and runs this. A host that boots ends the connections through it, as a
client of any balancer sees it; what was acknowledged is there, and nobody waits for long.
"""

from __future__ import annotations

import os
import re
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import killed_playbook
import valkey_load
from lab_access import Lab, ansible_playbook, failures
from sql_load import CLIENTS, Load
from test_rotation import KEYS, VALKEY_PAUSE, check, clients, data, play, refused, unchanged, valkey_access

__all__ = ["data"]

TO = os.environ.get("HOLDFAST_UPGRADE_TO", "trixie")
UPGRADE = "playbooks/upgrade_release.yml"
POSTGRESQL = "playbooks/upgrade_postgresql.yml"
# How often each of the two playbooks is killed; with any, a host also loses its power between two packages.
KILLS = int(os.environ.get("HOLDFAST_UPGRADE_KILLS", "0"))
GIB = float(os.environ.get("HOLDFAST_UPGRADE_GIB", "1"))
# Of one row that fill() writes.
ROW_BYTES = 1024
# A client meets the end of its connection: once where its balancer boots, once where the address comes to the next one.
ENDS = 2
FAMILIES = (
    "Angelo",
    "Arcy",
    "Brien",
    "Connor",
    "Dell",
    "Hara",
    "Malley",
    "Neill",
    "Reilly",
    "Sullivan",
    "angelo",
    "brien",
)


def machines(lab: Lab) -> dict[str, str]:
    """Return the names of the hosts' containers."""
    names = {name: host.backend.name for name, host in lab.hosts.items()}
    return {**names, "backup1": lab.backup.backend.name}


def server_version(lab: Lab) -> int:
    """Return the major version that applications find. What the pool tells at login, which drivers go by, is the same."""
    with lab.sql(lab.vip, 6432, "orderdb", connect_timeout=120) as connection:
        row = connection.execute("SHOW server_version_num").fetchone()
        assert row is not None
        assert connection.info.server_version == int(row[0])
        return int(row[0]) // 10000


def fill(lab: Lab) -> None:
    """Write GIB of rows."""
    with lab.sql(lab.vip, 6432, "orderdb") as connection:
        connection.execute("DROP TABLE IF EXISTS upgrade_rows")
        connection.execute("CREATE TABLE upgrade_rows (id bigserial PRIMARY KEY, text text)")
        # In parts, so that WAL is archived and replicas follow meanwhile.
        for _part in range(round(GIB * 8)):
            connection.execute(
                "INSERT INTO upgrade_rows (text) SELECT repeat(md5(g::text), 31) FROM generate_series(1, %s) g",
                ((1 << 27) // ROW_BYTES,),
            )


def digest(lab: Lab) -> object:
    """Return the number of the rows of fill(), and a sum over them."""
    with lab.sql(lab.vip, 6432, "orderdb", connect_timeout=120) as connection:
        return connection.execute("SELECT count(*), sum(hashtextextended(t::text, 0)) FROM upgrade_rows t").fetchone()


def cut_the_power_between_packages(lab: Lab) -> None:
    """Let the first host lose its power while dpkg unpacks, and come back."""
    container = lab.backup.backend.name
    with ThreadPoolExecutor() as workers:
        running = workers.submit(ansible_playbook, UPGRADE, "--extra-vars", f"upgrade_to={TO}")
        while not running.done():
            if (
                lab.backup.check_output("dpkg-query --show --showformat '${db:Status-Status}\\n'").count("unpacked")
                > 20
            ):
                subprocess.run(["docker", "kill", container], check=True, capture_output=True)
                break
            time.sleep(0.5)
        assert running.result().returncode != 0
    subprocess.run(["docker", "start", container], check=True, capture_output=True)
    assert lab.backup.check_output("dpkg --audit || true") != ""


def upgrade_unnoticed(lab: Lab) -> None:
    """Upgrade PostgreSQL while clients work, none of which sees an error."""
    with clients(lab):
        begun = time.time()
        play(POSTGRESQL, "--extra-vars", f"confirm_upgrade={lab.cluster}")
        print(f"to PostgreSQL {server_version(lab)} with {GIB:g} GiB in {time.time() - begun:.0f} s")


def upgrade_with_kills(lab: Lab) -> None:
    """Upgrade PostgreSQL in many runs. Clients see errors while no server runs, and lose nothing."""
    upgrade, chance = (POSTGRESQL, "--extra-vars", f"confirm_upgrade={lab.cluster}"), killed_playbook.chance()
    with Load(lab, prepared=True, pause=0.1) as load:
        # Each run may come farther than the one before: the first kills fall into the stop, the last ones behind it.
        for kill in range(KILLS):
            seconds = chance.uniform(12, 20 + kill**2)
            print(killed_playbook.kill(seconds, *upgrade, after="Upgrade while the pools wait"))
        play(*upgrade)
    print(f"{load.transactions} transactions, no write for {load.silence():.0f} s, {len(load.errors)} errors")
    assert load.lost() == 0


def test_bad_input_is_refused_before_anything_changes(lab: Lab) -> None:
    refused("upgrade_to is missing", UPGRADE)
    refused("upgrade_to is 'sid'", UPGRADE, "--extra-vars", "upgrade_to=sid")


def test_hosts_go_to_the_next_release_while_applications_work(lab: Lab) -> None:
    # A container that boots ends; the engine starts it again as power comes back to a machine.
    subprocess.run(
        ["docker", "update", "--restart", "always", *machines(lab).values()], check=True, capture_output=True
    )
    begun = time.time()
    with (
        Load(lab, prepared=False, pause=0.1) as load,
        valkey_load.Load(7001, KEYS, valkey_access(lab), pause=VALKEY_PAUSE) as cluster,
    ):
        if KILLS:
            cut_the_power_between_packages(lab)
        chance = killed_playbook.chance()
        for _kill in range(KILLS):
            print(killed_playbook.kill(chance.uniform(30, 120), UPGRADE, "--extra-vars", f"upgrade_to={TO}"))
        play(UPGRADE, "--extra-vars", f"upgrade_to={TO}")
    seen = cluster.seen
    print(
        f"{time.time() - begun:.0f} s; {load.transactions} transactions, longest {load.longest(0, time.time()):.1f} s, "
        f"{len(load.errors)} ended connections; Valkey {seen['operations']} operations, {len(seen['errors'])} errors, "
        f"longest {seen['longest']:.0f} ms"
    )
    print("\n".join(load.errors + [str(error) for error in cluster.seen["errors"]]))
    assert load.lost() == 0
    assert cluster.seen["wrong"] == []
    assert len(load.errors) <= CLIENTS * (ENDS + KILLS)
    for host in (*lab.hosts.values(), lab.backup):
        assert host.check_output("grep -o 'VERSION_CODENAME=.*' /etc/os-release") == f"VERSION_CODENAME={TO}"
        assert not host.file("/etc/holdfast/upgrading").exists
        assert host.check_output("dpkg --audit") == ""
        assert host.file("/usr/sbin/policy-rc.d").contains("invoke-rc.d")


def test_nothing_is_left_to_do(lab: Lab) -> None:
    unchanged()
    check("critical")
    versions = {host.check_output("pgbackrest version") for host in (*lab.hosts.values(), lab.backup)}
    assert len(versions) == 1, versions


def test_wal_arrives_and_backups_are_made(lab: Lab) -> None:
    fill(lab)
    lab.backup.check_output("holdfast-backup now --engines postgresql")
    found = lab.backup.check_output("runuser -u postgres -- pgbackrest --stanza=lab check --log-level-console=info")
    assert re.search("check command end: completed successfully", found)


def test_an_upgrade_in_place_wants_a_rehearsal_that_worked(lab: Lab) -> None:
    upgrade = (POSTGRESQL, "--extra-vars", f"confirm_upgrade={lab.cluster}")
    rehearse = (POSTGRESQL, "--extra-vars", "upgrade_action=rehearse")
    probe = '{"upgrade_probes": [{"database": "orderdb", "query": "SELECT false"}]}'
    before = server_version(lab)
    for words, said in (
        (upgrade, "was not rehearsed"),
        ((*rehearse, "--extra-vars", probe), "did not answer these probes"),
        (upgrade, "failed: the upgraded data did not answer"),
    ):
        done = ansible_playbook(*words)
        assert done.returncode != 0
        assert said in failures(done)
    assert server_version(lab) == before
    print(*re.findall(r"Clients will wait for about \d+ s", str(play(*rehearse))))
    assert re.search(r"upgrade to \d+: proved", lab.backup.check_output("holdfast-backup catalogue"))


def test_postgresql_goes_to_its_next_major_version_while_clients_wait(lab: Lab) -> None:
    """ICU orders apostrophes anew from one release to the next: a unique index would miss names and let them in twice."""
    before = server_version(lab)
    names = [
        f"{first}{mark}{last}" for first in "ADLMOR" for mark in ("", "'", "\u2019", "-", " ") for last in FAMILIES
    ]
    with lab.sql(lab.vip, 6432, "orderdb") as connection:
        connection.execute("DROP TABLE IF EXISTS names")
        connection.execute('CREATE TABLE names (name text COLLATE "en-x-icu" UNIQUE)')
        connection.cursor().executemany("INSERT INTO names VALUES (%s)", [(name,) for name in names])
    rows = digest(lab)
    (upgrade_with_kills if KILLS else upgrade_unnoticed)(lab)
    assert server_version(lab) > before
    assert digest(lab) == rows
    with lab.sql(lab.vip, 6432, "orderdb") as connection:
        doubled = connection.execute("INSERT INTO names SELECT name || '' FROM names ON CONFLICT DO NOTHING")
        assert doubled.rowcount == 0
    unchanged()
    check("critical")


def test_a_backup_of_the_new_version_can_be_restored(lab: Lab) -> None:
    play("playbooks/restore_drill.yml", "--extra-vars", "restore_drill_engines=postgresql")


def test_the_old_data_goes_when_nobody_wants_it_back(lab: Lab) -> None:
    play(POSTGRESQL, "--extra-vars", f"confirm_upgrade={lab.cluster} upgrade_action=cleanup")
    for host in lab.hosts.values():
        assert len(host.check_output(f"ls -d /var/lib/postgresql/*/{lab.cluster}").split()) == 1
    unchanged()
