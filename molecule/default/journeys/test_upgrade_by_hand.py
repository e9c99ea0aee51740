# SPDX-License-Identifier: Apache-2.0
"""What clients see of `pg_upgrade --link` by hand, to compare upgrade_postgresql.yml with.

The steps are those of Patroni's documentation (existing_data, "Major Upgrade of PostgreSQL Version"), typed in no time;
all that can be done before the stop is done before. `make upgrade-by-hand` runs it on a lab as `make release-upgrade` makes it, which is
good for nothing else afterwards.
"""

from __future__ import annotations

import time

from lab_access import Lab, eventually, patroni_leader
from sql_load import Load
from test_release_upgrade import GIB, digest, fill, server_version

CONFIG = "/etc/patroni/config.yml"
POSTGRES = "cd /var/lib/postgresql && runuser -u postgres --"


def test_clients_during_an_upgrade_by_hand(lab: Lab) -> None:
    fill(lab)
    rows, old = digest(lab), server_version(lab)
    primary = lab.hosts[patroni_leader(lab)]
    replicas = [host for host in lab.hosts.values() if host is not primary]
    new = int(primary.check_output("apt-cache depends postgresql | grep --only-matching '[0-9]*$' | grep ."))
    data = {version: f"/var/lib/postgresql/{version}/{lab.cluster}" for version in (old, new)}
    programs = {version: f"/usr/lib/postgresql/{version}/bin" for version in (old, new)}
    start = f"sed -i 's|postgresql/{old}/|postgresql/{new}/|' {CONFIG} && systemctl start patroni"
    for host in lab.hosts.values():
        host.check_output(f"apt-get --yes --no-install-recommends install postgresql-{new}")
    primary.check_output(f"{POSTGRES} {programs[new]}/initdb --locale=C.UTF-8 --data-checksums {data[new]}")
    primary.check_output(f"{POSTGRES} psql -c CHECKPOINT")
    following = "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND application_name LIKE 'node%'"

    with Load(lab, prepared=True, pause=0.1) as load:
        # The silence is measured between writes: some have to come before the stop, and some after it.
        time.sleep(5)
        for host in replicas:
            host.check_output("systemctl stop patroni")
        alone = time.time()
        primary.check_output("systemctl stop patroni")
        primary.check_output(
            f"{POSTGRES} {programs[new]}/pg_upgrade --link --jobs=2 -b {programs[old]} -d {data[old]} -D {data[new]}"
        )
        primary.check_output(f"{POSTGRES} cp {data[old]}/patroni.dynamic.json {data[new]}")
        answers = f"{lab.cluster}\\nYes I am aware\\n"
        primary.check_output(f"printf '{answers}' | patronictl -c {CONFIG} remove {lab.cluster}")
        primary.check_output(start)
        eventually(lambda: primary.run(f"{POSTGRES} pg_isready").rc, lambda code: code == 0, 120)
        for host in replicas:
            host.check_output(start)
        streaming = eventually(lambda: int(primary.run(f'{POSTGRES} psql -Atc "{following}"').stdout or 0), bool, 900)
        protected = time.time()
        time.sleep(10)
    print(
        f"PostgreSQL {old} to {new} with {GIB:g} GiB by hand: no write for {load.silence():.1f} s, {len(load.errors)} errors, "
        f"{load.lost()} writes lost, no replica for {protected - alone:.0f} s"
    )
    assert streaming > 0
    assert primary.check_output(f"{POSTGRES} psql -Atc 'SHOW server_version'").startswith(f"{new}.")
    assert digest(lab) == rows
