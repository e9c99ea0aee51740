# SPDX-License-Identifier: Apache-2.0
"""Metrics, dashboards and access control of the monitoring tier.

test_alerts.py covers the alerts that faults raise, and test_disruptions.py their absence during planned maintenance.
"""

from __future__ import annotations

import itertools
import json
import ssl
import subprocess
import urllib.error
import urllib.request
from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.rules import RULES
from ansible_collections.holdfast.persistence.plugins.module_utils.monitoring.status.trends import SERIES
from ansible_collections.holdfast.persistence.plugins.plugin_utils.monitoring.dashboards import console
from ansible_collections.holdfast.persistence.plugins.plugin_utils.monitoring.dashboards.definitions import DASHBOARDS
from support.faults.alerts import CALM
from support.faults.prometheus import Prometheus
from support.faults.timescale import ScaledMonitoring
from support.lab import Lab, eventually
from support.readiness import retry
from support.snapshots import MONITORED

pytestmark = [pytest.mark.snapshot(MONITORED), pytest.mark.usefixtures("prometheus")]

EXPORTERS = [9100, 9187, 27001, 27002]
SERVERS = [9090, 9093]
# With TLS 1.3, a rejected certificate may cause an error only when the response is read.
REFUSED = (urllib.error.URLError, ssl.SSLError, ConnectionError)


@pytest.fixture
def prometheus(lab: Lab) -> Prometheus:
    """The lab's Prometheus, once it has scraped every target since the hosts booted."""
    server = Prometheus(lab.fault_targets())

    def assert_targets_are_up() -> None:
        try:
            targets = server.call_api("targets?state=active")["activeTargets"]
        except OSError as error:
            raise AssertionError(f"Prometheus is not ready: {error}") from error
        assert len(targets) == 4 + 3 * 4 + 6 + 2
        assert [f"{target['scrapeUrl']}: {target['lastError']}" for target in targets if target["health"] != "up"] == []

    retry(assert_targets_are_up, 120)
    return server


@pytest.fixture
def monitoring_address(lab: Lab) -> str:
    """The address of the monitoring host, which is also the backup host."""
    return str(lab.backup.check_output("hostname -I")).split()[0]


def prometheus_certificate(lab: Lab) -> Path:
    return lab.exported / "tls/hosts/backup1/monitoring.pem"


def fetch(lab: Lab, url: str, certificate: Path | None) -> str:
    context = ssl.create_default_context(cafile=str(lab.certificate_authority))
    if certificate:
        context.load_cert_chain(certificate)
    with urllib.request.urlopen(url, timeout=10, context=context) as response:
        text: str = response.read().decode()
    return text


def host_findings(lab: Lab) -> set[tuple[str, str]]:
    """Return the rule and location of every finding that the hosts' agents report."""
    reports = [
        json.loads(host.check_output("cat /run/holdfast-metrics/findings.json")) for host in lab.all_hosts.values()
    ]
    assert [report["errors"] for report in reports] == [{}] * len(reports)
    return {(finding["rule"], finding["where"]) for report in reports for finding in report["findings"]}


@pytest.mark.nondestructive
def test_every_target_is_up_and_exporters_reach_their_servers(prometheus: Prometheus) -> None:
    expected = {"pg_up == 1": 3, "redis_up == 1": 6, "holdfast_valkey_up == 1": 6}
    counts = eventually(lambda: {query: len(prometheus.series(query)) for query in expected}, expected.__eq__)
    assert counts == expected


@pytest.mark.nondestructive
def test_every_panel_has_data(lab: Lab, prometheus: Prometheus) -> None:
    lab.backup.check_output("holdfast-backup now --engines valkey")
    assert eventually(lambda: prometheus.series("holdfast_backup_last_good_timestamp_seconds > 0"), bool)
    # The cluster is healthy and idle, and no scheduled backup job has run yet.
    idle = {
        "overview: Active findings",
        "overview: Planned maintenance",
        "overview: Long-running operations",
        "hosts: Inactive units",
    }
    idle |= {"backups: Jobs", "backups: Time since last verification", "queries: Table bloat"}
    lab.sql("SELECT pg_sleep(0.5)", "orderdb")

    def empty_panels() -> set[str]:
        return {
            f"{dashboard.name}: {panel.title}"
            for dashboard in DASHBOARDS
            for panel in dashboard.panels
            for query in panel.queries
            if not prometheus.series(query.expression.replace("$cluster", lab.cluster).replace("$window", "1m"))
        }

    # Rates need several scrapes after the hosts boot.
    assert eventually(empty_panels, idle.issuperset, 120) <= idle


@pytest.mark.nondestructive
def test_prometheus_serves_the_dashboards(lab: Lab, monitoring_address: str) -> None:
    for path, content in console.render_console_files().items():
        assert fetch(lab, f"https://{monitoring_address}:9090/{path}", prometheus_certificate(lab)) == content


@pytest.mark.nondestructive
@pytest.mark.parametrize("port", EXPORTERS + SERVERS)
def test_port_requires_a_certificate_from_the_internal_ca(
    lab: Lab, monitoring_address: str, port: int, tmp_path: Path
) -> None:
    words = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]
    key, certificate = tmp_path / "forged.key", tmp_path / "forged.crt"
    subprocess.run([*words, "-subj", "/CN=monitoring-backup1", "-keyout", key, "-out", certificate], check=True)
    forged, application = tmp_path / "forged.pem", tmp_path / "application.pem"
    forged.write_text(key.read_text() + certificate.read_text())
    application.write_text("".join(path.read_text() for path in lab.client_certificate))
    for address in [monitoring_address] if port in SERVERS else lab.addresses.values():
        assert fetch(lab, f"https://{address}:{port}/metrics", prometheus_certificate(lab)).startswith("# HELP")
        for client in (None, forged, application):
            with pytest.raises(REFUSED):
                fetch(lab, f"https://{address}:{port}/metrics", client)
        with pytest.raises(REFUSED):
            urllib.request.urlopen(f"http://{address}:{port}/metrics", timeout=10)


def test_agents_and_check_playbook_report_the_same_findings(lab: Lab) -> None:
    retry(lambda: host_findings(lab), 60)
    # A cluster-wide rule detects an unused slot, and only the leader's host evaluates it.
    lab.sql("SELECT pg_create_physical_replication_slot('forgotten', true)")
    reported = eventually(lambda: host_findings(lab), lambda found: any("forgotten" in where for _rule, where in found))
    output = lab.play("check", check_format="json", check_fail_on="none").stdout
    document, _end = json.JSONDecoder().raw_decode(output[output.index("{") :])
    assert reported == {(one["rule"], one["where"]) for one in document["findings"] if RULES[one["rule"]].engine}
    assert lab.hosts[lab.leader()].run("holdfast-check").rc == 1


def test_drift_and_rejected_writes_raise_alerts(lab: Lab, prometheus: Prometheus) -> None:
    replica = max(set(lab.hosts) - {lab.leader()})
    expected = {"PostgreSQLSettingDrift", "PostgreSQLTablesAtRisk", "FirewallNotLoaded", "ValkeyRejectsWrites"}

    def raised() -> set[str]:
        """Include pending alerts, because two of them fire only after 15 minutes."""
        return expected & {labels["alertname"] for labels in prometheus.series("ALERTS")}

    assert raised() == set()
    lab.sql("ALTER SYSTEM SET work_mem = '77MB'; SELECT pg_reload_conf()", host=replica)
    lab.sql("CREATE UNLOGGED TABLE carts ()", "orderdb")
    lab.hosts[replica].check_output("systemctl stop holdfast-firewall-watch && nft delete table inet holdfast")
    for host, port in itertools.product(lab.hosts, (7001, 7002)):
        with lab.valkey_admin(host, port) as client:
            client.config_set("maxmemory", 1)
    # The agents inspect settings and tables when they start, and then every few minutes.
    for shell in lab.hosts.values():
        shell.check_output("systemctl restart holdfast-metrics")
    assert eventually(raised, expected.__eq__, CALM) == expected


@pytest.mark.nondestructive
def test_report_includes_trends_from_prometheus(lab: Lab, tmp_path: Path) -> None:
    page = tmp_path / "report.html"

    def missing_trends() -> list[str]:
        lab.play("report", report_file=page)
        return [title for title, _unit, _query in SERIES if f"{title}: up to" not in page.read_text()]

    # Rates need several scrapes after the hosts boot.
    assert eventually(missing_trends, lambda titles: not titles, 120) == []


@pytest.mark.nondestructive
def test_preflight_reports_an_unreachable_target(lab: Lab, monitoring_address: str) -> None:
    machine = lab.fault_targets().machines["node2"]
    rule = ("INPUT", "-s", monitoring_address, "-p", "tcp", "--dport", "9187", "-j", "DROP")
    machine.run_in_network("iptables", "-I", *rule)
    done = lab.play("preflight")
    machine.run_in_network("iptables", "-D", *rule)
    output = " ".join((done.stdout + done.stderr).split())
    assert f"cannot reach node2 ({machine.address}) on port 9187: timed out" in output


@pytest.mark.nondestructive
def test_metrics_agent_uses_little_memory(lab: Lab) -> None:
    retry(lambda: host_findings(lab), 60)
    for host in lab.all_hosts.values():
        process = host.check_output("systemctl show --property=MainPID --value holdfast-metrics")
        resident = host.check_output(f"sed -n 's/^VmRSS:[^0-9]*//p' /proc/{process}/status").split()[0]
        # Python needs 28 MiB just to import the TLS, PostgreSQL, Valkey and YAML libraries.
        assert int(resident) < 50 * 1024
        proportional = host.check_output(f"sed -n 's/^Pss:[^0-9]*//p' /proc/{process}/smaps_rollup").split()[0]
        assert int(proportional) < 40 * 1024


def test_run_without_changes_does_not_clear_alerts(lab: Lab, prometheus: Prometheus) -> None:
    replica = next(name for name in lab.hosts if name != lab.leader())
    expected = {"PostgreSQLMemberDown", "PostgreSQLReplicaBroken", "ServiceDown"}

    def list_firing() -> set[str]:
        return expected & {alert["alertname"] for alert in prometheus.firing()}

    ScaledMonitoring(lab.fault_targets()).shorten(*expected)
    lab.hosts[replica].check_output("systemctl stop patroni")
    assert eventually(list_firing, expected.__eq__, CALM) == expected
    assert lab.play("site", "--tags", "valkey").changes == {}
    assert eventually(lambda: prometheus.series("holdfast_operation_running"), bool)
    assert eventually(list_firing, expected.__ne__, 45) == expected
