# SPDX-License-Identifier: Apache-2.0
"""PostgreSQL under Patroni, by patronictl and by PostgreSQL's own views: one primary, two replicas that count."""

from __future__ import annotations

import uuid
from typing import Any

import psycopg
import pytest
from support import TLS
from support.lab import Lab, eventually

# A change without content, by a member's certificate and from its address.
# Prints the status without a password, with a wrong one, with the right one.
EMPTY_CHANGE = """
import base64, http.client, ssl, yaml
api = yaml.safe_load(open("/etc/patroni/config.yml"))["restapi"]
context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
context.load_verify_locations(api["cafile"])
context.load_cert_chain(api["certfile"])
for password in ("", "wrong", api["authentication"]["password"]):
    link = http.client.HTTPSConnection(api["connect_address"], context=context, timeout=30)
    link.putrequest("PATCH", "/config")
    if password:
        link.putheader("Authorization", "Basic " + base64.b64encode(f"holdfast:{password}".encode()).decode())
    link.endheaders()
    print(link.getresponse().status)
"""


def test_patroni_has_one_leader_and_two_standbys(lab: Lab) -> None:
    def roles(members: list[dict[str, Any]]) -> list[str]:
        return sorted(member["Role"] for member in members)

    standbys = ["Quorum Standby"] * 2 if lab.has("patroni", "4.0") else ["Replica", "Sync Standby"]
    expected = sorted(["Leader", *standbys])
    members = eventually(lab.members, lambda found: roles(found) == expected)
    assert roles(members) == expected, members
    assert {member["Member"]: member["Host"] for member in members} == lab.addresses
    assert len({member["TL"] for member in members}) == 1
    for member in members:
        wanted = "running" if member["Role"] == "Leader" or not lab.has("patroni", "3.0.4") else "streaming"
        assert member["State"] == wanted, member
        assert not member.get("Pending restart"), member


def test_primary_streams_to_both_replicas_over_tls(lab: Lab) -> None:
    rows = lab.sql(
        "SELECT application_name, state, sync_state, ssl, version FROM pg_stat_replication"
        " JOIN pg_stat_ssl USING (pid) ORDER BY 1"
    ).splitlines()
    found = {name: (state, sync, ssl, version) for name, state, sync, ssl, version in (row.split("|") for row in rows)}
    leader = lab.leader()
    assert set(found) == set(lab.addresses) - {leader}
    for state, _sync, ssl, version in found.values():
        assert (state, ssl) == ("streaming", "t")
        assert version in {"TLSv1.2", "TLSv1.3"}
    synchronous = sorted(sync for _state, sync, _ssl, _version in found.values())
    assert synchronous == (["quorum", "quorum"] if lab.has("patroni", "4.0") else ["async", "sync"])


def test_commit_waits_for_a_standby(lab: Lab) -> None:
    names = lab.sql("SHOW synchronous_standby_names")
    assert lab.sql("SHOW synchronous_commit") in {"on", "remote_apply"}
    standbys = set(lab.addresses) - {lab.leader()}
    mentioned = {name for name in standbys if name in names}
    if not lab.has("patroni", "4.0"):
        assert len(mentioned) == 1, names
    else:
        assert names.startswith("ANY 1 "), names
        assert mentioned == standbys, names


def test_members_share_one_system_identifier(lab: Lab) -> None:
    identifiers = {lab.sql("SELECT system_identifier FROM pg_control_system()", host=name) for name in lab.hosts}
    assert len(identifiers) == 1


@pytest.mark.parametrize(
    ("setting", "value"),
    [
        ("data_checksums", "on"),
        ("ssl", "on"),
        ("password_encryption", "scram-sha-256"),
        ("wal_log_hints", "on"),
        ("hot_standby", "on"),
        ("authentication_timeout", "30s"),
    ],
)
def test_setting(lab: Lab, node: str, setting: str, value: str) -> None:
    assert lab.sql(f"SHOW {setting}", host=node) == value


def test_resource_limits_apply_to_application_sessions(lab: Lab) -> None:
    names = ("idle_in_transaction_session_timeout", "temp_file_limit")
    with lab.connect(lab.vip, 6432, "orderdb") as connection:
        limits = [connection.execute(f"SHOW {name}").fetchone() for name in names]
    assert limits == [("10min",), ("20GB",)]
    assert [lab.sql(f"SHOW {name}") for name in names] == ["0", "-1"]


def test_rewind_runs_without_jit(lab: Lab) -> None:
    assert lab.sql("SELECT rolconfig FROM pg_roles WHERE rolname = 'rewinder'") == "{jit=off}"


def test_connections_are_reserved_for_internal_users(lab: Lab, node: str) -> None:
    # PostgreSQL 15 (bookworm) has neither the setting nor the role.
    reserves = int(lab.sql("SHOW server_version_num", host=node)) >= 160000
    assert lab.sql("SELECT current_setting('reserved_connections', true)", host=node) == ("5" if reserves else "")
    entitled = lab.sql(
        "SELECT users.rolname FROM pg_roles users, pg_roles reserved WHERE reserved.rolname = 'pg_use_reserved_connections' "
        "AND users.rolname IN ('pgbouncer', 'orderuser') AND pg_has_role(users.oid, reserved.oid, 'USAGE')",
        host=node,
    )
    assert entitled == ("pgbouncer" if reserves else "")


def test_patroni_rejects_changes_without_a_password(lab: Lab, node: str) -> None:
    # 411: Patroni let the request in, and found no content.
    assert lab.hosts[node].check_output("python3 -c %s", EMPTY_CHANGE).split() == ["401", "401", "411"]


def test_patroni_rejects_changes_from_other_addresses(lab: Lab) -> None:
    script = (
        f"import http.client, ssl; context = ssl.create_default_context(cafile='{TLS}/ca.crt'); "
        f"context.load_cert_chain('{TLS}/backup.pem'); "
        f"link = http.client.HTTPSConnection('{lab.addresses['node1']}', 8008, context=context, timeout=30); "
        "link.request('PATCH', '/config'); print(link.getresponse().status)"
    )
    # Patroni checks the address before the password, so an allowed address would get 401.
    assert lab.backup.check_output("python3 -c %s", script) == "403"


def test_other_services_cannot_read_the_patroni_password(lab: Lab, node: str) -> None:
    host = lab.hosts[node]
    search = "grep --recursive --devices=skip --files-with-matches --fixed-strings -e %s /etc /usr/local/lib/holdfast"
    files = host.check_output(search, lab.secret("patroni")).split()
    users = ("postgres", "etcd", "valkey", "pgbouncer", "haproxy", "nobody")
    readers = {user for user in users for path in files if host.run("runuser -u %s -- test -r %s", user, path).rc == 0}
    assert readers == {"postgres"}


def test_only_the_patroni_managed_server_runs(lab: Lab, node: str) -> None:
    host = lab.hosts[node]
    assert host.check_output("pg_lsclusters --no-header") == ""
    servers = host.check_output("ps -C postgres -o args= | grep -- ' -D '").splitlines()
    assert len(servers) == 1
    major = int(lab.sql("SHOW server_version_num", host=node)) // 10000
    assert f"-D /var/lib/postgresql/{major}/{lab.cluster} " in servers[0]


def test_database_belongs_to_its_owner(lab: Lab) -> None:
    owner = lab.sql("SELECT datdba::regrole FROM pg_database WHERE datname = 'orderdb'")
    assert owner == "orderuser"
    flags = lab.sql(
        "SELECT rolsuper, rolcreaterole, rolcreatedb, rolreplication FROM pg_roles WHERE rolname = 'orderuser'"
    )
    assert flags == "f|f|f|f"


def test_passwords_are_stored_as_scram(lab: Lab) -> None:
    others = lab.sql(
        "SELECT rolname FROM pg_authid WHERE rolpassword IS NOT NULL AND rolpassword NOT LIKE 'SCRAM-SHA-256$%'"
    )
    assert others == ""


@pytest.mark.parametrize("user", ["postgres", "replicator", "rewinder", "dumper"])
def test_system_users_cannot_connect_through_the_balancer(lab: Lab, user: str) -> None:
    names = {
        "postgres": "postgresql_superuser",
        "replicator": "postgresql_replication",
        "rewinder": "postgresql_rewind",
        "dumper": "postgresql_dump",
    }
    with pytest.raises(psycopg.OperationalError, match=r"pg_hba\.conf rejects connection"):
        lab.connect(lab.vip, 5000, "orderdb", user=user, password=lab.secret(names[user]))


@pytest.mark.parametrize(
    ("user", "secret"), [("rewinder", "postgresql_rewind"), ("replicator", "postgresql_replication")]
)
def test_system_users_require_a_matching_certificate(lab: Lab, user: str, secret: str) -> None:
    """From a member's address, where clients of its balancer come from as well."""
    kind = "replication=true" if user == "replicator" else "dbname=postgres"
    address = lab.addresses[next(name for name in lab.addresses if name != "node2")]

    def log_in(certificate: str) -> int:
        pem = f"{TLS}/{certificate}.pem"
        target = (
            f"host={address} user={user} {kind} sslmode=verify-full sslrootcert={TLS}/ca.crt sslcert={pem} sslkey={pem}"
        )
        question = "IDENTIFY_SYSTEM" if user == "replicator" else "SELECT 1"
        command = "runuser -u postgres -- env PGPASSWORD=%s psql -XAtqc %s %s"
        return int(lab.hosts["node2"].run(command, lab.secret(secret), question, target).rc)

    assert (log_in(user), log_in("postgresql")) == (0, 2)


@pytest.fixture
def temporary_user(lab: Lab) -> Any:
    """A user of PostgreSQL for one test: name and password."""
    name, password = f"temporary_{uuid.uuid4().hex[:8]}", uuid.uuid4().hex
    lab.sql(f"CREATE ROLE {name} LOGIN PASSWORD '{password}'")
    yield name, password
    lab.sql(f"DROP ROLE {name}")


def test_password_lookup_hides_privileged_users(lab: Lab) -> None:
    users = "ARRAY['orderuser', 'postgres', 'replicator', 'rewinder', 'dumper', 'pgbouncer']"
    assert lab.sql(f"SELECT username FROM unnest({users}) AS wanted, pgbouncer.get_auth(wanted)") == "orderuser"
    assert lab.sql("SELECT has_table_privilege('pgbouncer', 'pg_authid', 'SELECT')") == "f"


def test_pgbouncer_honors_password_expiry(lab: Lab, temporary_user: tuple[str, str]) -> None:
    name, password = temporary_user
    lab.sql(f"GRANT orderuser TO {name}")
    lab.sql(f"ALTER ROLE {name} VALID UNTIL '2000-01-01'")
    with pytest.raises(psycopg.OperationalError, match=r"authentication failed|no such user"):
        lab.connect(lab.vip, 6432, "orderdb", user=name, password=password)
    lab.sql(f"ALTER ROLE {name} VALID UNTIL 'infinity'")

    def user() -> str:
        try:
            with lab.connect(lab.vip, 6432, "orderdb", user=name, password=password) as connection:
                return str(connection.execute("SELECT current_user").fetchone())
        except psycopg.OperationalError as error:
            return str(error)

    assert eventually(user, lambda found: found == f"('{name}',)") == f"('{name}',)"


@pytest.mark.parametrize("database", ["orderdb", "postgres", "template1"])
def test_user_cannot_connect_to_other_users_databases(lab: Lab, temporary_user: tuple[str, str], database: str) -> None:
    name, password = temporary_user
    with pytest.raises(psycopg.OperationalError, match="permission denied for database"):
        lab.connect(lab.vip, 5000, database, user=name, password=password)


def test_pgbouncer_user_is_not_a_superuser(lab: Lab, node: str) -> None:
    host = lab.hosts[node]
    assert set(host.check_output("ps -C pgbouncer -o user:20=").split()) == {"pgbouncer"}
    assert "Peer authentication failed" in host.run("runuser -u pgbouncer -- psql -XU postgres -c ''").stderr
    assert "PgBouncer" in host.check_output("runuser -u pgbouncer -- psql -XAtp 6432 -c 'SHOW VERSION'")


def test_console_is_restricted_to_the_console_user_on_members(lab: Lab) -> None:
    address, pem = lab.addresses["node1"], f"{TLS}/postgresql.pem"

    def log_in(user: str) -> int:
        target = f"host={address} port=6432 dbname=pgbouncer user={user} sslcert={pem} sslkey={pem}"
        return int(lab.hosts["node2"].run("PGPASSWORD=%s psql -Xc 'SHOW VERSION' %s", lab.secret(user), target).rc)

    assert (log_in("pgbouncer_console"), log_in("pgbouncer")) == (0, 2)
    with pytest.raises(psycopg.OperationalError, match="login rejected"):
        lab.connect(address, 6432, "pgbouncer", user="pgbouncer_console", password=lab.secret("pgbouncer_console"))


def test_wrong_password_is_rejected(lab: Lab) -> None:
    for port in (6432, 5000):
        with pytest.raises(psycopg.OperationalError, match="authentication failed"):
            lab.connect(lab.vip, port, "orderdb", password="wrong")


def test_patroni_helper_services_are_running(lab: Lab) -> None:
    for host in lab.hosts.values():
        for unit in ("patroni-guard", "patroni-follow", "etcd-leader-away.timer"):
            assert host.service(unit).is_running, unit
            assert host.service(unit).is_enabled, unit
