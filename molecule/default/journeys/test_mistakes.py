# SPDX-License-Identifier: Apache-2.0
"""What people get wrong on a running cluster is refused in words, or healed by one run.

`make mistakes` runs it on the lab that stands.
The lab then waits for update.yml: PostgreSQL wants a restart for a library that was declared and taken back, though it never loaded it.
"""

from __future__ import annotations

import json
import subprocess
from typing import Any

import pytest
from lab_access import TLS, Lab, ansible_playbook, eventually, failures, patroni_leader, patroni_members, psql
from test_runbooks import PATRONICTL, site

ABSENT = "no_such_library"
REWIND = "FUNCTION pg_catalog.pg_read_binary_file(text)"


def run(playbook: str, *options: str, **variables: Any) -> subprocess.CompletedProcess[str]:
    """Run a playbook with extra variables."""
    return ansible_playbook(f"playbooks/{playbook}.yml", *options, "--extra-vars", json.dumps(variables))


def refusal(playbook: str, *options: str, **variables: Any) -> str:
    """Return what a playbook says, which has to fail."""
    done = run(playbook, *options, **variables)
    assert done.returncode != 0
    return str(failures(done))


def dynamic(lab: Lab) -> str:
    """Return Patroni's dynamic configuration."""
    return str(lab.hosts["node1"].check_output(f"{PATRONICTL} show-config"))


@pytest.mark.parametrize(("name", "value"), [("shared_preload_libraries", ABSENT), ("huge_pages", "on")])
def test_a_setting_with_which_postgresql_cannot_start_is_not_sent(lab: Lab, name: str, value: str) -> None:
    before = dynamic(lab)
    assert name in refusal("site", "--tags", "patroni", patroni_parameters={name: value})
    assert dynamic(lab) == before


def test_such_a_setting_made_by_hand_is_named_and_one_run_takes_it_back(lab: Lab) -> None:
    leader = patroni_leader(lab)
    lab.hosts[leader].check_output(f"{PATRONICTL} edit-config --force --pg shared_preload_libraries={ABSENT}")
    assert eventually(lambda: all(ABSENT in str(member) for member in patroni_members(lab)), bool)
    told = refusal("update", "--tags", "patroni", update_packages=False, patroni_start_timeout=20)
    assert f'FATAL: could not access file "{ABSENT}"' in told
    assert patroni_leader(lab) == leader
    site("--tags", "patroni")
    assert {member["State"] for member in patroni_members(lab)} == {"running", "streaming"}
    assert ABSENT not in dynamic(lab)


def test_an_extension_waits_with_a_word_until_its_library_is_loaded(lab: Lab) -> None:
    done = run(
        "site",
        *("--tags", "patroni"),
        patroni_parameters={"shared_preload_libraries": "pg_prewarm"},
        patroni_databases=[{"name": "orderdb", "owner": "orderuser", "extensions": ["pg_prewarm"]}],
    )
    assert done.returncode == 0, failures(done)
    assert "pg_prewarm need libraries of shared_preload_libraries" in done.stdout
    made = "SELECT count(*) FROM pg_extension WHERE extname = 'pg_prewarm'"
    assert psql(lab.hosts[patroni_leader(lab)], made, "orderdb") == "0"
    site("--tags", "patroni")


def test_a_right_that_rewinding_needs_is_missed_and_granted_again(lab: Lab) -> None:
    psql(lab.hosts[patroni_leader(lab)], f"REVOKE EXECUTE ON {REWIND} FROM rewinder")
    assert "rewind_rights" in run("check").stdout
    site("--tags", "patroni")
    assert "rewind_rights" not in run("check").stdout


def test_nothing_restarts_patroni_beside_an_alarm_of_etcd(lab: Lab) -> None:
    """The alarm is raised as a member raises it at its quota."""
    host = lab.hosts["node1"]

    def ask(path: str, token: str = "", **body: str) -> Any:
        script = (
            "import ssl, sys, urllib.request as web;"
            f"tls = ssl.create_default_context(cafile='{TLS}/ca.crt'); tls.load_cert_chain('{TLS}/etcd-client.pem');"
            "headers = {'Authorization': sys.argv[3]} if sys.argv[3] else {};"
            "print(web.urlopen(web.Request(sys.argv[1], sys.argv[2].encode(), headers), context=tls).read().decode())"
        )
        url = f"https://127.0.0.1:2379/v3/{path}"
        return json.loads(host.check_output("python3 -c %s %s %s %s", script, url, json.dumps(body), token))

    login = ask("auth/authenticate", name="root", password=lab.secret("etcd_root"))
    member = login["header"]["member_id"]
    ask("maintenance/alarm", login["token"], action="ACTIVATE", alarm="NOSPACE", memberID=member)
    try:
        for playbook, *options in (["switchover"], ["update", "--tags", "patroni"], ["renumber"]):
            assert "etcd has an alarm" in refusal(playbook, *options), playbook
    finally:
        done = run("reclaim_etcd")
    assert done.returncode == 0, failures(done)
