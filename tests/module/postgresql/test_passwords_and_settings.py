# SPDX-License-Identifier: Apache-2.0
"""Passwords, settings and certificates, against a real server."""

from __future__ import annotations

import datetime

import psycopg
import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.host.tls.endpoints import TlsEndpoint
from ansible_collections.holdfast.persistence.plugins.module_utils.host.tls.probe import is_serving_certificate
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.settings_check import (
    require_valid_parameters,
)
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls.certificates import (
    CertificateAuthority,
    DesiredCertificate,
    create_ca_certificate,
    encode_leaf_pem,
    generate_private_key,
    issue_certificate,
)
from support.servers.run_module import fail_module, run_module

pytestmark = pytest.mark.test


@pytest.fixture
def server(cluster):
    """The primary."""
    return cluster.primary


def socket_of(server):
    return {"login_unix_socket": str(server.directory), "login_port": server.port}


def describe_new_member(directory):
    files = {name: str(directory / name) for name in ("path", "ca_cert", "client_cert")}
    return {**files, "url": "https://127.0.0.1:1", "cluster_name": "lab", "version": 17}


def ask(server, parameters):
    options = {"parameters": parameters, "extension_prefixes": [], "library_dir": None, "login_user": "postgres"}
    return require_valid_parameters({**options, **socket_of(server)})


def test_current_value_of_every_setting_is_valid(server):
    with psycopg.connect(
        host=str(server.directory), port=server.port, user="postgres", dbname="postgres"
    ) as connection:
        rows = connection.execute(
            "SELECT name, current_setting(name) FROM pg_settings WHERE context <> 'internal'"
        ).fetchall()
    parameters = {
        name: value for name, value in rows if name not in {"cluster_name", "hot_standby", "listen_addresses", "port"}
    }
    assert len(parameters) > 300
    assert ask(server, parameters)


DESIRED_SETTINGS = [
    ("work_mem", "16mb"), ("work_mem", "32kB"), ("work_mem", "1.5MB"), ("work_mem", "much"), ("work_mem", "-1"),
    ("shared_buffers", "64kB"), ("shared_buffers", "0.5GB"), ("checkpoint_timeout", "10s"), ("checkpoint_timeout", "2h"),
    ("checkpoint_timeout", "1500ms"), ("max_connections", "10MB"), ("max_connections", "0"), ("max_connections", "1e2"),
    ("wal_level", "archived"), ("wal_level", "Logical"), ("wal_compression", "yes"), ("wal_compression", "maybe"),
    ("track_io_timing", "tru"), ("track_io_timing", "o"), ("track_io_timing", "2"), ("random_page_cost", "-0.5"),
    ("random_page_cost", "1.1"), ("wal_receiver_timeout", "15 s"), ("vacuum_cost_delay", "2.5ms"), ("vacuum_cost_delay", "101"),
    ("log_min_duration_statement", "-1"), ("log_min_duration_statement", "-2"), ("wrok_mem", "16MB"), ("min_wal_size", "256MB"),
    ("autovacuum_vacuum_scale_factor", "200"), ("log_temp_files", "10MB"), ("deadlock_timeout", "1d"), ("archive_mode", "always"),
]  # fmt: skip


@pytest.mark.parametrize(("name", "value"), DESIRED_SETTINGS)
def test_validation_agrees_with_the_server(server, name, value):
    with psycopg.connect(
        host=str(server.directory), port=server.port, user="postgres", dbname="postgres", autocommit=True
    ) as connection:
        try:
            connection.execute(f"ALTER SYSTEM SET {name} = '{value}'")
            taken = True
        except psycopg.Error:
            taken = False
        connection.execute("ALTER SYSTEM RESET ALL")
    try:
        ask(server, {name: value})
    except OperationError as failure:
        assert not taken, failure
        assert name in failure.problem
    else:
        assert taken


def test_all_problems_are_reported_at_once(server, tmp_path):
    message = fail_module(
        "_patroni_prepare",
        {**describe_new_member(tmp_path), "parameters": {"wrok_mem": 1, "wal_level": "full"}, **socket_of(server)},
    )
    assert message.startswith("The PostgreSQL settings are invalid, so nothing was changed: ")
    assert "did you mean work_mem?" in message
    assert "wal_level is 'full', but must be one of minimal, replica, logical" in message


def test_stopped_server_is_skipped(tmp_path):
    arguments = {**describe_new_member(tmp_path), "parameters": {"wrok_mem": 1}, "login_unix_socket": str(tmp_path)}
    assert run_module("_patroni_prepare", arguments)["is_server_running"] is False


def login(cluster, password):
    """Log in over the network."""
    return psycopg.connect(
        host="127.0.0.1", port=cluster.primary.port, user="app user", password=password, dbname="postgres",
        sslmode="verify-full", sslrootcert=str(cluster.certificates.ca), sslcert=str(cluster.certificates.pem),
        sslkey=str(cluster.certificates.pem),
    )  # fmt: skip


def test_passwords_change_and_are_in_no_log(cluster, server):
    server.query(
        "DROP ROLE IF EXISTS \"app user\"; CREATE ROLE \"app user\" LOGIN PASSWORD 'the old one'; SET log_statement = 'all'"
    )
    server.query("ALTER SYSTEM SET log_statement = 'all'")
    server.query("SELECT pg_reload_conf()")
    new = "quotes ' and \" and \\ too"
    arguments = {"users": [{"name": "app user", "password": new}], **socket_of(server)}
    assert run_module("postgresql_passwords", arguments, check=True)["changed_users"] == ["app user"]
    login(cluster, "the old one").close()
    done = run_module("postgresql_passwords", arguments)
    assert done["changed_users"] == ["app user"]
    login(cluster, new).close()
    with pytest.raises(psycopg.OperationalError):
        login(cluster, "the old one")
    assert run_module("postgresql_passwords", arguments)["changed"] is False
    log = (server.directory / "log").read_text()
    assert "ALTER ROLE" in log
    assert "quotes" not in log.replace("\\", "")
    server.query("ALTER SYSTEM RESET log_statement")
    server.query("SELECT pg_reload_conf()")


def test_missing_role_fails_before_any_change(cluster, server):
    server.query('DROP ROLE IF EXISTS "app user"; CREATE ROLE "app user" LOGIN PASSWORD \'the old one\'')
    users = [
        {"name": "app user", "password": "a new password"},
        {"name": "nobody at all", "password": "another long one"},
    ]
    message = fail_module("postgresql_passwords", {"users": users, **socket_of(server)})
    assert "Nothing was changed because these roles do not exist: nobody at all" in message
    login(cluster, "the old one").close()


def test_unreachable_pool_fails_before_any_change(cluster, server):
    server.query('DROP ROLE IF EXISTS "app user"; CREATE ROLE "app user" LOGIN PASSWORD \'the old one\'')
    pools = {
        "hosts": {"node9": "127.0.0.1"}, "port": 1, "passwords": ["x"], "ca_cert": str(cluster.certificates.ca),
        "client_cert": str(cluster.certificates.pem),
    }  # fmt: skip
    users = [{"name": "app user", "password": "a new password"}]
    message = fail_module("postgresql_passwords", {"users": users, **socket_of(server), "pools": pools})
    assert "PgBouncer on node9 cannot be reached, so nothing was changed" in message
    login(cluster, "the old one").close()


def endpoint(cluster, **changes):
    found = {
        "name": "PostgreSQL", "address": "127.0.0.1", "port": cluster.primary.port, "protocol": "postgresql",
        "certificate": str(cluster.certificates.pem),
    }  # fmt: skip
    return {**found, **changes}


def create_untrusted_certificate():
    """Return a client certificate from a CA that the server does not trust."""
    now, key = datetime.datetime.now(datetime.UTC), generate_private_key()
    issuer = CertificateAuthority((create_ca_certificate("else", key, now, 10),), key)
    return encode_leaf_pem(issue_certificate(DesiredCertificate("else", "", (), ("client",)), issuer, now, 1)).decode()


def inspect(cluster, *, wait_timeout=0, **options):
    endpoints = options.pop("endpoints", [endpoint(cluster)])
    return run_module(
        "_tls_check",
        {
            "endpoints": endpoints,
            "ca_cert": str(cluster.certificates.ca),
            "wait_timeout": wait_timeout,
            "fail": False,
            **options,
        },
    )["problems"]


def test_served_certificate_matches_its_file(cluster):
    assert inspect(cluster) == {}
    assert inspect(cluster, trusted=cluster.certificates.pem.read_text()) == {}
    assert inspect(cluster, distrusted=create_untrusted_certificate()) == {}
    assert is_serving_certificate(TlsEndpoint(**endpoint(cluster)), str(cluster.certificates.ca))


def test_trusted_cas_are_detected(cluster):
    (found,) = inspect(cluster, trusted=create_untrusted_certificate()).values()
    assert found.startswith("the server does not trust the new CA yet")
    assert list(inspect(cluster, distrusted=cluster.certificates.pem.read_text()).values()) == [
        "the server still trusts the old CA"
    ]


def test_outdated_served_certificate_is_detected(cluster, tmp_path):
    other = tmp_path / "other.pem"
    now, key = datetime.datetime.now(datetime.UTC), generate_private_key()
    issuer = CertificateAuthority((create_ca_certificate("else", key, now, 10),), key)
    other.write_bytes(encode_leaf_pem(issue_certificate(DesiredCertificate("else", "x"), issuer, now, 1)))
    (found,) = inspect(cluster, endpoints=[endpoint(cluster, certificate=str(other))]).values()
    assert "cannot connect" in found or "the server rejects" in found or "certificate does not match" in found
    assert not is_serving_certificate(
        TlsEndpoint(**endpoint(cluster, certificate=str(other))), str(cluster.certificates.ca)
    )


def test_closed_port_is_named_in_the_error(cluster):
    message = fail_module(
        "_tls_check",
        {"endpoints": [endpoint(cluster, port=1)], "ca_cert": str(cluster.certificates.ca), "wait_timeout": 0},
    )
    assert "PostgreSQL (127.0.0.1:1): cannot connect with the cluster's certificate: " in message
