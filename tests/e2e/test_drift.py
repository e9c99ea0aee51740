# SPDX-License-Identifier: Apache-2.0
"""site.yml skips all tiers if nothing has changed, and otherwise reports and repairs the drift (docs/settled.md)."""

from __future__ import annotations

import json
import time
from dataclasses import dataclass
from typing import Any

import pytest
from harness import TLS
from harness.lab import Lab, eventually
from harness.snapshots import INSTALLED, Snapshot

NOTHING = "Nothing to do"
# Shell commands for root. `expand` replaces the placeholders in braces.
SQL = "psql -XAtq -v ON_ERROR_STOP=1 -U postgres -d orderdb -c"
PATRONI = "patronictl -c /etc/patroni/config.yml"
ETCD = (
    f"etcdctl --cacert {TLS}/ca.crt --cert {TLS}/etcd-client.pem --key {TLS}/etcd-client.pem --endpoints https://{{address}}:2379"
    " --user root:{etcd_root}"
)
VALKEY = "valkey-cli --no-auth-warning --user admin --pass {valkey_admin}"
LOCAL = f"{VALKEY} -s /run/valkey-7001/valkey.sock"
CLUSTER = f"{VALKEY} --tls --cacert {TLS}/ca.crt --cert {TLS}/valkey.pem --key {TLS}/valkey.pem --cluster"
FIREWALL = "nft --stateless list table inet holdfast"


@dataclass(frozen=True)
class Drift:
    """A manual change on a host, or on the primary if host is `leader`. probe prints the state; site.yml reports message."""

    host: str
    change: str
    probe: str
    message: str


def file(path: str, change: str, message: str) -> Drift:
    """Return a change to a file."""
    return Drift("node2", f"{change} {path}", f"stat -c '%a %U %G' {path}; sha256sum {path}", f"{path} {message}")


def unit(host: str, name: str, verb: str, query: str, message: str) -> Drift:
    """Return a change to a systemd unit."""
    return Drift(host, f"systemctl {verb} {name}", f"systemctl {query} {name}", f"{name} has {message}")


def sql(change: str, probe: str, message: str) -> Drift:
    """Return a change in PostgreSQL."""
    return Drift("leader", f'{SQL} "{change}"', f'{SQL} "SELECT {probe}"', message)


DRIFTS = {
    "content": file("/etc/haproxy/haproxy.cfg", "echo '# by hand' >>", "has other content"),
    "mode": file("/etc/patroni/config.yml", "chmod 0644", "has mode 0644, before 0640"),
    "owner": file(f"{TLS}/valkey.pem", "chown root:root", "has owner root:root, before valkey:valkey"),
    "missing file": file("/etc/sysctl.d/60-holdfast.conf", "rm", "is missing"),
    "missing drop-in": file("/etc/systemd/system/haproxy.service.d/sandbox.conf", "rm", "is missing"),
    "helper service": Drift(
        "node2",
        "echo '# by hand' >> /usr/local/lib/holdfast/programs/patroni-guard/patroni_guard.py",
        "sha256sum /usr/local/lib/holdfast/programs/patroni-guard/patroni_guard.py",
        "/patroni_guard.py has other content",
    ),
    "data directory": Drift(
        "node2", "chmod 0755 /var/lib/etcd/lab", "stat -c %a /var/lib/etcd/lab", "/var/lib/etcd/lab has mode 0755, before 0700"
    ),
    "stopped unit": unit("node2", "pgbouncer-renew.service", "stop", "is-active", "state inactive, before active"),
    "disabled unit": unit("node2", "haproxy.service", "disable", "is-enabled", "start at boot disabled, before enabled"),
    "timer": unit("backup1", "holdfast-backup-prune.timer", "stop", "is-active", "state inactive, before active"),
    "package": Drift(
        "backup1", "dpkg --remove --force-depends zstd", "dpkg-query --show zstd", "the package zstd is missing"
    ),
    "firewall": Drift("node2", "nft delete table inet holdfast", FIREWALL, "the firewall has rules in force others, before its own"),
    "role attribute": sql(
        "ALTER ROLE orderuser CREATEDB", "rolcreatedb FROM pg_roles WHERE rolname = 'orderuser'", "the role orderuser has other rights"
    ),
    "membership": sql(
        "REVOKE pg_monitor FROM rewinder", "pg_has_role('rewinder', 'pg_monitor', 'MEMBER')", "the role rewinder has other memberships"
    ),
    "database owner": sql(
        "ALTER DATABASE orderdb OWNER TO postgres",
        "datdba::regrole FROM pg_database WHERE datname = 'orderdb'",
        "the database orderdb has other owner, rights or limit",
    ),
    "role setting": sql(
        "ALTER ROLE postgres RESET temp_file_limit", "rolconfig FROM pg_roles WHERE rolname = 'postgres'",
        "the role postgres has other settings"
    ),
    "function privilege": sql(
        "GRANT EXECUTE ON FUNCTION holdfast.renew_pools() TO PUBLIC",
        "proacl FROM pg_proc WHERE proname = 'renew_pools'",
        "the database orderdb has other functions of holdfast and PgBouncer",
    ),
    "Patroni configuration": Drift(
        "node2", f"{PATRONI} edit-config --force -s ttl=33", f"{PATRONI} show-config | grep ttl:", "Patroni's configuration has other ttl"
    ),
    "etcd permission": Drift(
        "node2", f"{ETCD} role grant-permission patroni read /by-hand", f"{ETCD} role get patroni", "from role patroni"
    ),
    "Valkey setting": Drift(
        "node2", f"{LOCAL} CONFIG SET appendfsync no", f"{LOCAL} CONFIG GET appendfsync", "valkey 7001 has other appendfsync"
    ),
    "Valkey user": Drift("node2", f"{LOCAL} ACL SETUSER guest on nopass", f"{LOCAL} ACL LIST", "valkey 7001 has other users"),
    "slots": Drift(
        "node1",
        f"{CLUSTER} rebalance {{address}}:7001 --cluster-threshold 1 --cluster-weight {{primary}}=3",
        f"{CLUSTER} info {{address}}:7001 | grep --only-matching '[0-9]* slots' | sort",
        "Valkey's cluster has other slots",
    ),
}  # fmt: skip


@dataclass(frozen=True)
class SiteRun:
    """A run of site.yml. skipped is its message if it skipped all tiers; otherwise reasons lists the detected drift."""

    changes: dict[str, int]
    skipped: str
    reasons: list[str]
    hosts: set[str]
    seconds: float


def site(lab: Lab, *arguments: str) -> SiteRun:
    """Run site.yml, which must succeed."""
    started = time.monotonic()
    done = lab.play("site", *arguments)
    seconds = time.monotonic() - started
    hosts = set(done.report["stats"])
    results = [result for _host, _task, result in done.results]
    skipped = next((str(result["msg"]) for result in results if str(result.get("msg")).startswith(NOTHING)), "")
    # Each host is inspected at the start and at the end of a run. Only the first inspection matters here.
    inspections = [result["reasons"] for result in results if "reasons" in result][: len(hosts)]
    return SiteRun(done.changes, skipped, [reason for reasons in inspections for reason in reasons], hosts, seconds)


def settle(lab: Lab) -> SiteRun:
    """Run site.yml until it skips all tiers. It does so only after a full run without changes has recorded the current state."""
    for _attempt in range(3):
        done = site(lab)
        assert done.changes == {}
        if done.skipped:
            return done
    raise AssertionError(done.reasons)


def converge(lab: Lab) -> None:
    """Bring the lab to the state in which site.yml skips all tiers."""
    if not site(lab).skipped:
        settle(lab)


# These tests can share one running lab, because each repairs its own drift. A separate snapshot keeps that lab from other tests,
# which expect site.yml to run all tiers.
CONVERGED = Snapshot("converged", prepare=converge, parent=INSTALLED)
pytestmark = [pytest.mark.snapshot(CONVERGED), pytest.mark.nondestructive]


@pytest.fixture(autouse=True)
def converged(lab: Lab) -> None:
    """Record the state again if necessary: the record is not valid after the hosts have booted from the snapshot."""
    converge(lab)


def expand(lab: Lab, command: str, host: str) -> str:
    """Replace {address} with the host's address, {primary} with the ID of a Valkey primary, and secrets with their values."""
    nodes: Any = lab.valkey_admin("node1", 7001).cluster("NODES")
    primary = next(node["node_id"] for node in nodes.values() if node["slots"])
    secrets = {secret: lab.secret(secret) for secret in ("etcd_root", "valkey_admin")}
    for name, value in {"address": lab.addresses.get(host, ""), "primary": primary, **secrets}.items():
        command = command.replace(f"{{{name}}}", value)
    return command


@pytest.mark.parametrize("drift", DRIFTS.values(), ids=list(DRIFTS))
def test_drift_is_reported_and_repaired(lab: Lab, drift: Drift) -> None:
    host = lab.all_hosts[lab.leader() if drift.host == "leader" else drift.host]
    probe = expand(lab, drift.probe, drift.host)
    before = host.run(probe).stdout
    host.check_output(expand(lab, drift.change, drift.host))
    # Patroni applies its configuration once per loop.
    assert eventually(lambda: host.run(probe).stdout, lambda output: output != before) != before
    repair = site(lab)
    assert any(drift.message in reason for reason in repair.reasons), repair.reasons
    assert repair.changes != {}
    assert host.run(probe).stdout == before
    print(f"{drift.message}: repaired in {repair.seconds:.0f} s, next idle run {settle(lab).seconds:.0f} s")


def test_switchover_is_not_drift(lab: Lab) -> None:
    lab.play("switchover")
    done = site(lab)
    assert done.skipped.startswith(f"{NOTHING}: {len(lab.all_hosts)} hosts")
    assert done.changes == {}
    assert done.hosts == set(lab.all_hosts)
    print(f"idle run: {done.seconds:.0f} s")


def test_check_mode_also_skips_all_tiers(lab: Lab) -> None:
    assert site(lab, "--check").skipped


@pytest.mark.parametrize(
    ("options", "reasons"),
    [
        (["--extra-vars", "site_all_tiers=true"], []),
        (["--extra-vars", "site_all_tiers_after=0"], ["is 0 days ago or more"]),
        (["--extra-vars", "patroni_log_level=WARNING", "--check"], ["the inventory has other variables"]),
        (["--tags", "etcd"], []),
        (["--limit", "node2", "--tags", "etcd"], []),
    ],
    ids=" ".join,
)
def test_options_force_the_tiers_to_run(lab: Lab, options: list[str], reasons: list[str]) -> None:
    done = site(lab, *options)
    assert done.skipped == ""
    assert all(any(reason in reported for reported in done.reasons) for reason in reasons)


def test_check_reports_missing_modified_and_outdated_programs(lab: Lab) -> None:
    def findings() -> dict[str, str]:
        text = lab.play("check", check_format="json", check_fail_on="none").stdout
        report, _end = json.JSONDecoder().raw_decode(text[text.index("{") :])
        return {entry["where"]: entry["found"] for entry in report["findings"] if entry["rule"] == "program_current"}

    programs = "/usr/local/lib/holdfast/programs"
    assert findings() == {}
    lab.hosts["node1"].check_output(f"rm {programs}/valkey-respread")
    lab.hosts["node2"].check_output(f"echo >> {programs}/patroni-follow/patroni_follow.py")
    # This looks like an intact build of an earlier release, because VERSION still has the digest of these files.
    lab.hosts["node3"].check_output(f"sed -i 's/^[^ ]*/0.0.1/' {programs}/patroni-guard/VERSION")
    found = findings()
    assert set(found) == {"node1, valkey-respread", "node2, patroni-follow", "node3, patroni-guard"}
    assert "0.0.1" in found["node3, patroni-guard"]
    lab.play("site", "--tags", "patroni,valkey")
    assert findings() == {}
