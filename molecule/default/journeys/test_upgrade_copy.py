# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL goes to its next major version by logical replication while applications work, back, and there again.

`make upgrade-copy` runs it on a lab whose hosts went to the next Debian release, where PostgreSQL still has the version of the former one.
HOLDFAST_UPGRADE_GIB says how much data there is: clients wait as long for 5 GiB as for 1.
"""

from __future__ import annotations

import os
import re
import time

import killed_playbook
from lab_access import Lab, ansible_playbook, failures
from test_release_upgrade import GIB, digest, fill, server_version
from test_rotation import check, clients, data, play, refused, unchanged

__all__ = ["data"]

UPGRADE = "playbooks/upgrade_postgresql.yml"
KILLS = int(os.environ.get("HOLDFAST_UPGRADE_KILLS", "3"))


def upgrade(lab: Lab, *words: str) -> str:
    """Run the playbook, which has to succeed; return what it said."""
    given = " ".join([f"confirm_upgrade={lab.cluster}", *words])
    done = ansible_playbook(UPGRADE, "--extra-vars", given)
    assert done.returncode == 0, failures(done)
    return done.stdout


def test_what_a_copy_does_not_carry_is_refused_at_once(lab: Lab) -> None:
    fill(lab)
    with lab.sql(lab.vip, 6432, "orderdb") as connection:
        connection.execute("CREATE TABLE upgrade_loose (value json)")
        connection.execute("CREATE UNLOGGED TABLE upgrade_passing AS SELECT 1 AS id")
    # The new version's packages may be installed before it is asked.
    done = ansible_playbook(UPGRADE, "--extra-vars", f"confirm_upgrade={lab.cluster} upgrade_way=logical")
    assert done.returncode != 0
    assert "public.upgrade_loose in orderdb has no primary key" in done.stdout
    assert "accept: unlogged" in done.stdout
    with lab.sql(lab.vip, 6432, "orderdb") as connection:
        connection.execute("DROP TABLE upgrade_loose, upgrade_passing")


def test_a_copy_that_is_killed_again_and_again_is_finished(lab: Lab) -> None:
    chance = killed_playbook.chance()
    with clients(lab):
        for _kill in range(KILLS):
            words = f"confirm_upgrade={lab.cluster} upgrade_action=copy"
            print(killed_playbook.kill(chance.uniform(30, 240), UPGRADE, "--extra-vars", words))
        upgrade(lab, "upgrade_action=copy")


def test_the_copy_takes_over_while_clients_wait_for_seconds(lab: Lab) -> None:
    before, rows = server_version(lab), digest(lab)
    with clients(lab):
        begun = time.time()
        said = upgrade(lab)
        print(f"PostgreSQL {before} to {server_version(lab)} with {GIB:g} GiB in {time.time() - begun:.0f} s")
    print(*re.findall(r"Clients have waited for [\d.]+ s", said))
    assert server_version(lab) > before
    assert digest(lab) == rows
    unchanged()
    check("critical")


def test_the_way_back_stands_open_and_leads_there_again(lab: Lab) -> None:
    now = server_version(lab)
    refused("-e upgrade_accept=writes", UPGRADE, "--extra-vars", f"confirm_upgrade={lab.cluster} upgrade_action=back")
    upgrade(lab, "upgrade_action=back", "upgrade_accept=writes")
    assert server_version(lab) < now
    check("critical")
    with clients(lab):
        upgrade(lab, "upgrade_way=logical")
    assert server_version(lab) == now
    play("playbooks/restore_drill.yml", "--extra-vars", "restore_drill_engines=postgresql")
    upgrade(lab, "upgrade_action=cleanup")
    unchanged()
