# SPDX-License-Identifier: Apache-2.0
"""A run of site.yml with nothing to do leaves its tiers out, and finds and mends whatever somebody has changed on a host.

Each change is made by hand, alone, on a lab in which a run has nothing to do. One run names it and takes it back, and soon a run has
nothing to do again.
"""

from __future__ import annotations

import time
from dataclasses import dataclass
from typing import Any

import pytest
from lab_access import Lab, ansible_playbook, changes, eventually, outcome, patroni_leader
from testinfra.host import Host

SITE = "playbooks/site.yml"
NOTHING = "Nothing to do"
TLS = "/etc/ssl/holdfast"
# Commands of a host's root; {address} is the host's, {primary} the id of a Valkey server that has slots, the others are secrets.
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
    """Something that somebody changes. host: where, `leader` for PostgreSQL's primary. tell: shows it. named: how a run names it."""

    host: str
    change: str
    tell: str
    named: str


def file(path: str, change: str, named: str) -> Drift:
    """Return a change of a file."""
    return Drift("node2", f"{change} {path}", f"stat -c '%a %U %G' {path}; sha256sum {path}", f"{path} {named}")


def unit(host: str, name: str, verb: str, question: str, named: str) -> Drift:
    """Return a change of a unit."""
    return Drift(host, f"systemctl {verb} {name}", f"systemctl {question} {name}", f"{name} has {named}")


def sql(change: str, tell: str, named: str) -> Drift:
    """Return a change in PostgreSQL."""
    return Drift("leader", f'{SQL} "{change}"', f'{SQL} "SELECT {tell}"', named)


DRIFTS = {
    "content": file("/etc/haproxy/haproxy.cfg", "echo '# by hand' >>", "has other content"),
    "mode": file("/etc/patroni/config.yml", "chmod 0644", "has mode 0644, before 0640"),
    "owner": file(f"{TLS}/valkey.pem", "chown root:root", "has owner root:root, before valkey:valkey"),
    "lost file": file("/etc/sysctl.d/60-holdfast.conf", "rm", "is missing"),
    "lost drop-in": file("/etc/systemd/system/haproxy.service.d/sandbox.conf", "rm", "is missing"),
    "program": Drift(
        "node2",
        "echo '# by hand' >> /usr/local/lib/holdfast/programs/patroni-guard/patroni_guard.py",
        "sha256sum /usr/local/lib/holdfast/programs/patroni-guard/patroni_guard.py",
        "/patroni_guard.py has other content",
    ),
    "folder of data": Drift(
        "node2", "chmod 0755 /var/lib/etcd/lab", "stat -c %a /var/lib/etcd/lab", "/var/lib/etcd/lab has mode 0755, before 0700"
    ),
    "stopped unit": unit("node2", "pgbouncer-renew.service", "stop", "is-active", "state inactive, before active"),
    "disabled unit": unit("node2", "haproxy.service", "disable", "is-enabled", "start at boot disabled, before enabled"),
    "timer": unit("backup1", "holdfast-backup-prune.timer", "stop", "is-active", "state inactive, before active"),
    "package": Drift(
        "backup1", "dpkg --remove --force-depends zstd", "dpkg-query --show zstd", "the package zstd is missing"
    ),
    "firewall": Drift("node2", "nft delete table inet holdfast", FIREWALL, "the firewall has rules in force others, before its own"),
    "role's right": sql(
        "ALTER ROLE orderuser CREATEDB", "rolcreatedb FROM pg_roles WHERE rolname = 'orderuser'", "the role orderuser has other rights"
    ),
    "membership": sql(
        "REVOKE pg_monitor FROM rewinder", "pg_has_role('rewinder', 'pg_monitor', 'MEMBER')", "the role rewinder has other memberships"
    ),
    "database's owner": sql(
        "ALTER DATABASE orderdb OWNER TO postgres",
        "datdba::regrole FROM pg_database WHERE datname = 'orderdb'",
        "the database orderdb has other owner, rights or limit",
    ),
    "role's settings": sql(
        "ALTER ROLE postgres RESET temp_file_limit", "rolconfig FROM pg_roles WHERE rolname = 'postgres'",
        "the role postgres has other settings"
    ),
    "function's right": sql(
        "GRANT EXECUTE ON FUNCTION holdfast.renew_pools() TO PUBLIC",
        "proacl FROM pg_proc WHERE proname = 'renew_pools'",
        "the database orderdb has other functions of holdfast and PgBouncer",
    ),
    "Patroni's configuration": Drift(
        "node2", f"{PATRONI} edit-config --force -s ttl=33", f"{PATRONI} show-config | grep ttl:", "Patroni's configuration has other ttl"
    ),
    "etcd's right": Drift(
        "node2", f"{ETCD} role grant-permission patroni read /by-hand", f"{ETCD} role get patroni", "from role patroni"
    ),
    "Valkey's setting": Drift(
        "node2", f"{LOCAL} CONFIG SET appendfsync no", f"{LOCAL} CONFIG GET appendfsync", "valkey 7001 has other appendfsync"
    ),
    "Valkey's user": Drift("node2", f"{LOCAL} ACL SETUSER guest on nopass", f"{LOCAL} ACL LIST", "valkey 7001 has other users"),
    "slots": Drift(
        "node1",
        f"{CLUSTER} rebalance {{address}}:7001 --cluster-threshold 1 --cluster-weight {{primary}}=3",
        f"{CLUSTER} info {{address}}:7001 | grep --only-matching '[0-9]* slots' | sort",
        "Valkey's cluster has other slots",
    ),
}  # fmt: skip


@dataclass(frozen=True)
class Run:
    """A run of site.yml. changed: by host, where any; reasons: why hosts needed it; hosts: those of the recap."""

    changed: dict[str, int]
    told: str
    reasons: list[str]
    hosts: set[str]
    seconds: float


def run(*options: str) -> Run:
    """Run site.yml to its good end."""
    begun = time.monotonic()
    done = ansible_playbook(SITE, *options)
    took = time.monotonic() - begun
    changed, found = changes(done), outcome(done)
    results: list[dict[str, Any]] = [
        result for play in found["plays"] for task in play["tasks"] for result in task["hosts"].values()
    ]
    told = [str(result["msg"]) for result in results if str(result.get("msg")).startswith(NOTHING)]
    # The look at the beginning, not that at the end.
    looks = [result["reasons"] for result in results if "reasons" in result][: len(found["stats"])]
    return Run(changed, told[0] if told else "", [each for look in looks for each in look], set(found["stats"]), took)


def settle() -> Run:
    """Run site.yml until it has nothing to do: what was mended with another result than before is proven by one run more."""
    for _attempt in range(3):
        done = run()
        assert done.changed == {}
        if done.told:
            return done
    raise AssertionError(done.reasons)


@pytest.fixture(scope="module")
def settled(lab: Lab) -> Lab:
    """The lab, in which a run has nothing to do."""
    run()
    settle()
    return lab


def shell_of(lab: Lab, name: str) -> Host:
    """Return a host by its name, or that of PostgreSQL's primary."""
    return lab.backup if name == "backup1" else lab.hosts[patroni_leader(lab) if name == "leader" else name]


def filled(lab: Lab, command: str, name: str) -> str:
    """Put what it names in braces into a command."""
    nodes = lab.valkey_admin("node1", 7001).cluster("NODES")
    primary = next(node["node_id"] for node in nodes.values() if node["slots"])
    secrets = {secret: lab.secret(secret) for secret in ("etcd_root", "valkey_admin")}
    for word, value in {"address": lab.addresses.get(name, ""), "primary": primary, **secrets}.items():
        command = command.replace(f"{{{word}}}", value)
    return command


@pytest.mark.parametrize("drift", DRIFTS.values(), ids=DRIFTS)
def test_a_change_by_hand_is_named_and_mended(settled: Lab, drift: Drift) -> None:
    host = shell_of(settled, drift.host)
    tell = filled(settled, drift.tell, drift.host)
    before = host.run(tell).stdout
    changed = host.run(filled(settled, drift.change, drift.host))
    assert changed.rc == 0, changed.stderr
    # Patroni takes its configuration once in a loop.
    assert eventually(lambda: host.run(tell).stdout, lambda told: told != before) != before
    mending = run()
    assert [reason for reason in mending.reasons if drift.named in reason]
    assert mending.changed != {}
    assert host.run(tell).stdout == before
    print(f"{drift.named}: mended in {mending.seconds:.0f} s, nothing to do in {settle().seconds:.0f} s")


def test_a_switchover_leaves_nothing_to_do(settled: Lab) -> None:
    changes(ansible_playbook("playbooks/switchover.yml"))
    done = run()
    assert done.told.startswith(f"{NOTHING}: {len(settled.hosts) + 1} hosts")
    assert done.changed == {}
    assert done.hosts == {*settled.hosts, "backup1"}
    print(f"a run with nothing to do: {done.seconds:.0f} s")


def test_check_mode_says_so_as_fast(settled: Lab) -> None:
    assert run("--check").told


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
def test_who_asks_for_tiers_gets_them(settled: Lab, options: list[str], reasons: list[str]) -> None:
    done = run(*options)
    assert done.told == ""
    assert all(any(reason in each for each in done.reasons) for reason in reasons)
