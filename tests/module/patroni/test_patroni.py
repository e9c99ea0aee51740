# SPDX-License-Identifier: Apache-2.0
"""The Patroni modules, against a fake REST API with mutual TLS."""

from __future__ import annotations

import base64
import copy
import datetime
import http.server
import json
import socket
import ssl
import sys
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls.certificates import (
    CertificateAuthority,
    DesiredCertificate,
    create_ca_certificate,
    encode_certificates_pem,
    encode_leaf_pem,
    generate_private_key,
    issue_certificate,
)
from support.servers.run_module import fail_module, run_module

pytestmark = pytest.mark.test

SYSTEM = "7711149091995491723"
TIMINGS = {"ttl": 20, "loop_wait": 5, "retry_timeout": 5}


class Patroni(http.server.ThreadingHTTPServer):
    """One member. It patches by the rules that Patroni documents and counts the patches."""

    def __init__(self, context: ssl.SSLContext) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.socket = context.wrap_socket(self.socket, server_side=True)
        self.url = f"https://127.0.0.1:{self.server_port}"
        self.config: dict[str, Any] = {**TIMINGS, "postgresql": {"parameters": {"work_mem": "4MB"}}, "pause": True}
        self.patches: list[dict[str, Any]] = []
        self.paused = False
        self.late = 0
        self.unconfigured = 0
        self.refuse = 0
        self.conflicts = 0
        self.resets = 0
        self.login = ""

    def members(self) -> list[dict[str, Any]]:
        """Return the members; the replica follows after `late` more requests."""
        self.late -= 1
        state = "streaming" if self.late < 0 else "creating replica"
        return [
            {
                "name": "node1",
                "role": "leader",
                "state": "running",
                "api_url": "",
                "timeline": 2,
                "pending_restart": True,
            },
            {"name": "node2", "role": "quorum_standby", "state": state, "api_url": "", "timeline": 2, "lag": 0},
        ]

    def get_request(self) -> tuple[socket.socket, Any]:
        """Reset the next connections before their handshake, as closing the listening socket does."""
        if self.resets:
            self.resets -= 1
            with socket.socket.accept(self.socket)[0] as queued:
                queued.recv(1)
            raise ConnectionResetError
        return super().get_request()

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Clients that are refused are what some tests are about."""


class Handler(http.server.BaseHTTPRequestHandler):
    server: Patroni

    def log_message(self, format: str, *args: Any) -> None:
        """Say nothing."""

    def answer(self, status: int, body: Any) -> None:
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def do_GET(self) -> None:
        if self.path == "/config" and self.server.unconfigured:
            self.server.unconfigured -= 1
            self.answer(502, "Bad Gateway")
            return
        answers = {
            "/cluster": lambda: {"members": self.server.members(), "scope": "lab", "pause": self.server.paused},
            "/config": lambda: self.server.config,
            "/history": lambda: [[1, 16777216, "no recovery target specified", "2026-11-23T00:04:30+00:00", "node1"]],
            "/patroni": lambda: {"patroni": {"scope": "lab"}, "database_system_identifier": SYSTEM},
        }
        self.answer(503 if self.path == "/patroni" else 200, answers[self.path]())

    def do_PATCH(self) -> None:
        patch = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        wanted = "Basic " + base64.b64encode(self.server.login.encode()).decode()
        if self.server.login and self.headers["Authorization"] != wanted:
            self.answer(401, "not authenticated")
            return
        if self.server.conflicts:
            self.server.conflicts -= 1
            self.answer(409, "Conflict")
            return
        if self.server.refuse:
            self.answer(self.server.refuse, "Access is denied")
            return
        self.server.patches.append(patch)
        merge(self.server.config, patch)
        self.answer(200, self.server.config)


def merge(config: dict[str, Any], patch: dict[str, Any]) -> None:
    """Merge as Patroni does: null removes, mappings merge, the rest replaces."""
    for key, value in patch.items():
        if value is None:
            config.pop(key, None)
        elif isinstance(value, dict) and isinstance(config.get(key), dict):
            merge(config[key], value)
        else:
            config[key] = value


@pytest.fixture(scope="session")
def files(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return a directory with ca.crt and member.pem from one CA, and stranger.crt and stranger.pem from another."""
    directory = tmp_path_factory.mktemp("tls")
    now = datetime.datetime.now(datetime.UTC)
    for ca_file, leaf_file in (("ca.crt", "member.pem"), ("stranger.crt", "stranger.pem")):
        key = generate_private_key()
        ca = CertificateAuthority((create_ca_certificate("lab", key, now, 1),), key)
        (directory / ca_file).write_bytes(encode_certificates_pem(ca.certificates))
        (directory / leaf_file).write_bytes(
            encode_leaf_pem(issue_certificate(DesiredCertificate("lab", "node1", ("127.0.0.1",)), ca, now, 1))
        )
    return directory


@pytest.fixture
def patroni(files: Path) -> Iterator[Patroni]:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=str(files / "ca.crt"))
    context.load_cert_chain(files / "member.pem")
    context.verify_mode = ssl.CERT_REQUIRED
    with Patroni(context) as server:
        threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01}, daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def connection(files: Path, patroni: Patroni) -> dict[str, Any]:
    return {
        "url": patroni.url,
        "ca_cert": str(files / "ca.crt"),
        "client_cert": str(files / "member.pem"),
        "timeout": 5,
    }


def test_config_check_mode_change_and_repeat(patroni: Patroni, connection: dict[str, Any]) -> None:
    desired = {**connection, "config": {"postgresql": {"parameters": {"work_mem": "8MB"}}}}
    before = copy.deepcopy(patroni.config)

    reported = run_module("patroni_config", desired, check=True)
    assert reported["changed"]
    assert patroni.config == before
    assert not patroni.patches

    done = run_module("patroni_config", desired)
    assert done["changed"]
    assert done["diff"] == reported["diff"]
    assert patroni.patches == [{"postgresql": {"parameters": {"work_mem": "8MB"}}}]
    assert done["config"] == patroni.config
    assert done["pending_restart"] == ["node1"]

    assert not run_module("patroni_config", desired)["changed"]
    assert len(patroni.patches) == 1


def test_config_purge_removes_undeclared_keys_except_pause(patroni: Patroni, connection: dict[str, Any]) -> None:
    run_module("patroni_config", {**connection, "config": TIMINGS, "purge": True})
    assert patroni.config == {**TIMINGS, "pause": True}


@pytest.mark.parametrize(
    ("config", "said"),
    [
        ({"loop_wait": 12}, "12 + 2 * 5 = 22 s, which exceeds ttl = 20 s"),
        ({"ttl": 15}, "ttl is 15 s but must be at least 20 s"),
        ({"failsave_mode": True}, "did you mean failsafe_mode?"),
    ],
)
def test_invalid_config_is_rejected_before_any_request(
    patroni: Patroni, connection: dict[str, Any], config: dict, said: str
) -> None:
    for check in (True, False):
        assert said in fail_module("patroni_config", {**connection, "config": config}, check=check)
    assert not patroni.patches


def test_config_is_patched_again_after_a_conflict(patroni: Patroni, connection: dict[str, Any]) -> None:
    patroni.conflicts = 2
    run_module("patroni_config", {**connection, "config": {"ttl": 30}})
    assert patroni.patches == [{"ttl": 30}]


def test_request_is_repeated_after_a_connection_reset(patroni: Patroni, connection: dict[str, Any]) -> None:
    patroni.resets = 2
    assert run_module("patroni_config", {**connection, "config": {"ttl": 30}})["changed"]


def test_config_reports_a_rejected_request(patroni: Patroni, connection: dict[str, Any]) -> None:
    patroni.refuse = 403
    message = fail_module("patroni_config", {**connection, "config": {"ttl": 30}})
    assert "PATCH returned 403" in message
    assert "Run the task on a host in the postgresql group" in message


def test_change_authenticates_and_retries_until_the_password_is_reloaded(
    patroni: Patroni, connection: dict[str, Any], tmp_path: Path
) -> None:
    config = tmp_path / "config.yml"
    config.write_text(json.dumps({"restapi": {"authentication": {"username": "holdfast", "password": "new one"}}}))
    patroni.login = "holdfast:old one"
    threading.Timer(2, lambda: setattr(patroni, "login", "holdfast:new one")).start()
    desired = {**connection, "config_file": str(config), "config": {"ttl": 30}}
    assert run_module("patroni_config", desired)["changed"]
    assert patroni.patches == [{"ttl": 30}]


def test_cluster_info(connection: dict[str, Any]) -> None:
    result = run_module("patroni_cluster_info", connection)
    assert not result["changed"]
    assert (result["leader"], result["timeline"], result["synchronous"]) == ("node1", 2, ["node2"])
    assert result["pending_restart"] == ["node1"]
    assert result["history"][0]["new_leader"] == "node1"


def test_cluster_info_waits(patroni: Patroni, connection: dict[str, Any]) -> None:
    patroni.late = 2
    run_module("patroni_cluster_info", {**connection, "wait": 30, "expect": {"members": ["node1", "node2"]}})
    assert patroni.late == -1


def test_cluster_info_waits_for_the_configuration(patroni: Patroni, connection: dict[str, Any]) -> None:
    patroni.unconfigured = 2
    reported = run_module("patroni_cluster_info", {**connection, "expect": {"members": ["node1"]}, "wait": 30})
    assert reported["config"] == patroni.config


def test_cluster_info_reports_unmet_expectations(connection: dict[str, Any]) -> None:
    expect = {"members": ["node1", "node3"], "minimum_synchronous": 2}
    message = fail_module("patroni_cluster_info", {**connection, "expect": expect})
    assert "node3 is not a member yet; synchronous standbys: node2 (expected at least 2)." in message


def test_pause_is_unmet_only_if_the_preconditions_are_expected(patroni: Patroni, connection: dict[str, Any]) -> None:
    patroni.paused = True
    run_module("patroni_cluster_info", {**connection, "expect": {"members": ["node1"]}})
    message = fail_module("patroni_cluster_info", {**connection, "expect": {"preconditions": True}})
    assert "Patroni is paused" in message


def test_missing_response_is_an_unmet_expectation(patroni: Patroni, connection: dict[str, Any]) -> None:
    nobody = {**connection, "url": "https://127.0.0.1:1", "expect": {"members": ["node1"]}}
    assert "no response" in fail_module("patroni_cluster_info", nobody)


def test_untrusted_member_fails_immediately(files: Path, connection: dict[str, Any]) -> None:
    desired = {**connection, "ca_cert": str(files / "stranger.crt"), "wait": 600, "expect": {"members": ["node1"]}}
    assert "the server certificate is not trusted" in fail_module("patroni_cluster_info", desired)


def test_untrusted_client_certificate_is_rejected(files: Path, connection: dict[str, Any]) -> None:
    desired = {**connection, "client_cert": str(files / "stranger.pem")}
    assert "no response" in fail_module("patroni_cluster_info", desired)


def data_directory(path: Path, system: str = SYSTEM, version: str = "17") -> Path:
    (path / "global").mkdir(parents=True)
    (path / "PG_VERSION").write_text(version + "\n")
    (path / "global" / "pg_control").write_bytes(int(system).to_bytes(8, sys.byteorder) + bytes(100))
    return path


def test_data_directory(patroni: Patroni, connection: dict[str, Any], tmp_path: Path) -> None:
    nobody = {**connection, "url": "https://127.0.0.1:1", "cluster_name": "lab", "version": 17}
    with_peers = {**nobody, "peers": ["https://127.0.0.1:1", patroni.url]}
    ours = str(data_directory(tmp_path / "ours"))
    foreign = str(data_directory(tmp_path / "foreign", system="42"))

    missing = str(tmp_path / "missing")
    for arguments, new in ((with_peers, False), (nobody, True), ({**nobody, "client_cert": missing}, True)):
        result = run_module("_patroni_prepare", {**arguments, "path": missing})
        assert (result["state"], result["new_cluster"], result["has_data"]) == ("empty", new, not new)
    assert run_module("_patroni_prepare", {**with_peers, "path": ours})["state"] == "ours"
    assert "has system identifier 42" in fail_module("_patroni_prepare", {**with_peers, "path": foreign})
    assert "never been managed by Patroni" in fail_module("_patroni_prepare", {**nobody, "path": ours})
    running = {**with_peers, "url": patroni.url, "path": foreign}
    assert run_module("_patroni_prepare", running)["state"] == "running"
    renamed = {**running, "cluster_name": "orders"}
    assert "this host belongs to cluster lab" in fail_module("_patroni_prepare", renamed)
