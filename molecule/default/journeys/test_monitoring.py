# SPDX-License-Identifier: Apache-2.0
"""The monitoring tier of a lab with HOLDFAST_MONITORING=1: everything is scraped, by Prometheus alone; hosts say what check.yml says;
a planned switchover raises no alert. What faults raise is the matter of tests/faults/alerts.py."""

from __future__ import annotations

import json
import ssl
import subprocess
import time
import urllib.error
import urllib.request
from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.rules import ELSEWHERE
from ansible_collections.holdfast.persistence.plugins.module_utils.status.trends import SERIES
from ansible_collections.holdfast.persistence.plugins.plugin_utils.dashboards import console
from ansible_collections.holdfast.persistence.plugins.plugin_utils.dashboards.content import DASHBOARDS
from faults.lab import Lab as Victims
from faults.watch import Prometheus
from lab_access import Lab, ansible_playbook, eventually, failures, patroni_leader, psql

EXPORTERS = [9100, 9187, 27001, 27002]
SERVERS = [9090, 9093]
# A server that speaks TLS 1.3 may refuse only when the answer is read.
REFUSED = (urllib.error.URLError, ssl.SSLError, ConnectionError)


def own(lab: Lab) -> Path:
    """The certificate of Prometheus."""
    return lab.secrets / "tls/hosts/backup1/monitoring.pem"


def open_url(lab: Lab, url: str, pem: Path | None) -> str:
    """Return what a server answers to a client with that certificate."""
    context = ssl.create_default_context(cafile=str(lab.certificate_authority))
    if pem:
        context.load_cert_chain(pem)
    with urllib.request.urlopen(url, timeout=10, context=context) as response:
        text: str = response.read().decode()
    return text


@pytest.fixture(scope="session")
def watcher(lab: Lab) -> str:
    """The address of the monitoring host, which is the backup host."""
    assert lab.monitored, "this lab has no monitoring host: HOLDFAST_MONITORING=1 make lab"
    return str(lab.backup.check_output("hostname -I")).split()[0]


@pytest.fixture(scope="session")
def prometheus() -> Prometheus:
    """Its Prometheus."""
    return Prometheus(Victims())


def test_every_target_is_up(prometheus: Prometheus) -> None:
    def down() -> list[str]:
        targets = prometheus.ask("targets?state=active")["activeTargets"]
        assert len(targets) == 4 + 3 * 4 + 6 + 2
        return [f"{target['scrapeUrl']}: {target['lastError']}" for target in targets if target["health"] != "up"]

    assert eventually(down, lambda found: not found, 60) == []


def test_every_panel_has_data(lab: Lab, prometheus: Prometheus) -> None:
    lab.backup.check_output("holdfast-backup now --engines valkey")
    assert eventually(lambda: prometheus.series("holdfast_backup_last_good_timestamp_seconds > 0"), bool)
    empty = [
        f"{dashboard.name}: {panel.title}"
        for dashboard in DASHBOARDS
        for panel in dashboard.panels
        for query in panel.queries
        if not prometheus.series(query.expression.replace("$cluster", lab.cluster).replace("$window", "1m"))
    ]
    # Nothing is wrong and nobody works at the moment; in a new lab no job of backups has run.
    idle = {"overview: What is wrong", "overview: Planned work", "overview: Long work", "hosts: Units that do not run"}
    assert set(empty) <= idle | {"backups: Jobs", "backups: Age of the last proof"}


def test_prometheus_serves_the_dashboards(lab: Lab, watcher: str) -> None:
    for path, content in console.files().items():
        assert open_url(lab, f"https://{watcher}:9090/{path}", own(lab)) == content


def test_the_exporters_ask_their_servers(prometheus: Prometheus) -> None:
    for question, number in (("pg_up == 1", 3), ("redis_up == 1", 6), ("holdfast_valkey_up == 1", 6)):
        assert len(prometheus.series(question)) == number, question


@pytest.mark.parametrize("port", EXPORTERS + SERVERS)
def test_only_a_certificate_of_members_opens_a_port(lab: Lab, watcher: str, port: int, tmp_path: Path) -> None:
    words = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]
    pem = tmp_path / "stranger.pem"
    subprocess.run(
        [*words, "-subj", "/CN=monitoring-backup1", "-keyout", pem, "-out", tmp_path / "one.crt"], check=True
    )
    pem.write_text(pem.read_text() + (tmp_path / "one.crt").read_text())
    application = tmp_path / "application.pem"
    application.write_text("".join(path.read_text() for path in lab.client_certificate))
    for address in [watcher] if port in SERVERS else lab.addresses.values():
        assert open_url(lab, f"https://{address}:{port}/metrics", own(lab)).startswith("# HELP")
        for client in (None, pem, application):
            with pytest.raises(REFUSED):
                open_url(lab, f"https://{address}:{port}/metrics", client)
        with pytest.raises(REFUSED):
            urllib.request.urlopen(f"http://{address}:{port}/metrics", timeout=10)


def told(lab: Lab) -> set[tuple[str, str]]:
    """Return rule and place of everything that all hosts find."""
    hosts = [*lab.hosts.values(), lab.backup]
    answers = [json.loads(host.check_output("cat /run/holdfast-metrics/findings.json")) for host in hosts]
    assert [answer["errors"] for answer in answers] == [{}] * len(hosts)
    return {(line["rule"], line["where"]) for answer in answers for line in answer["findings"]}


def test_hosts_and_the_check_say_the_same(lab: Lab, watcher: str) -> None:
    # A slot that nobody uses is found by a rule of the cluster, on the leader's host.
    leader = lab.hosts[patroni_leader(lab)]
    psql(leader, "SELECT pg_create_physical_replication_slot('forgotten', true)")
    try:
        seen = eventually(lambda: told(lab), lambda found: any("forgotten" in place for _rule, place in found), 60)
        done = ansible_playbook("playbooks/check.yml", "--extra-vars", "check_format=json check_fail_on=none")
        found, _end = json.JSONDecoder().raw_decode(done.stdout[done.stdout.index("{") :])
        checked = {(line["rule"], line["where"]) for line in found["findings"] if line["rule"] not in ELSEWHERE}
        assert seen == checked
        assert leader.run("holdfast-check").rc == 1
    finally:
        psql(leader, "SELECT pg_drop_replication_slot('forgotten')")


def test_the_report_has_the_series_of_prometheus(watcher: str, tmp_path: Path) -> None:
    done = ansible_playbook("playbooks/report.yml", "--extra-vars", f"report_file={tmp_path}/report.html")
    assert done.returncode == 0, failures(done)
    page = (tmp_path / "report.html").read_text()
    assert [title for title, _unit, _query in SERIES if f"{title}: up to" not in page] == []


def test_preflight_names_a_target_that_is_out_of_reach(lab: Lab, watcher: str) -> None:
    machine, rule = Victims().machines["node2"], f"INPUT -s {watcher} -p tcp --dport 9187 -j DROP".split()
    machine.network("iptables", "-I", *rule)
    try:
        done = ansible_playbook("playbooks/preflight.yml")
    finally:
        machine.network("iptables", "-D", *rule)
    assert done.returncode == 0, failures(done)
    assert f"no way to node2 ({machine.address}) on port 9187: timed out" in " ".join(
        (done.stdout + done.stderr).split()
    )


def test_the_program_is_small(lab: Lab, watcher: str) -> None:
    for host in (*lab.hosts.values(), lab.backup):
        process = host.check_output("systemctl show --property=MainPID --value holdfast-metrics")
        resident = host.check_output(f"sed -n 's/^VmRSS:[^0-9]*//p' /proc/{process}/status").split()[0]
        # Python with the libraries for TLS, PostgreSQL, Valkey and YAML takes 28 MiB before it does anything.
        assert int(resident) < 50 * 1024
        # Pages of Python and of libraries that other processes have, too, count by their share.
        share = host.check_output(f"sed -n 's/^Pss:[^0-9]*//p' /proc/{process}/smaps_rollup").split()[0]
        assert int(share) < 40 * 1024


@pytest.mark.usefixtures("unalarmed")
def test_planned_switchovers_raise_none(lab: Lab, watcher: str) -> None:
    for _turn in range(2):
        done = ansible_playbook("playbooks/switchover.yml")
        assert done.returncode == 0, failures(done)
    # No condition tells that nothing comes.
    time.sleep(120)
