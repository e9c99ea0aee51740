# SPDX-License-Identifier: Apache-2.0
"""What is common to all hosts: their services run and start at boot, nothing else does, secrets stay secret."""

from __future__ import annotations

import stat
import subprocess

import pytest
from support import ROOT, TLS
from support.lab import Lab, eventually
from testinfra.host import Host

SERVICES = [
    "etcd.service",
    "patroni.service",
    "pgbouncer.service",
    "haproxy.service",
    "keepalived.service",
    "valkey-server@7001.service",
    "valkey-server@7002.service",
]
# What the packages bring and would start by themselves.
FOREIGN = ["valkey-server.service", "valkey-sentinel.service", "postgresql@*.service"]
CERTIFICATES = {
    "etcd.pem": "etcd",
    "etcd-client.pem": "postgres",
    "postgresql.pem": "postgres",
    "replicator.pem": "postgres",
    "rewinder.pem": "postgres",
    "pgbackrest.pem": "postgres",
    "pgbouncer.pem": "pgbouncer",
    "haproxy.pem": "root",
    "valkey.pem": "valkey",
}
# Shorter ones would be found in innocent text.
SHORTEST_SECRET = 12


@pytest.mark.parametrize("service", SERVICES)
def test_service_runs_and_starts_at_boot(host: Host, service: str) -> None:
    assert host.check_output("systemctl is-active %s", service) == "active"
    assert host.check_output("systemctl is-enabled %s", service) in {"enabled", "enabled-runtime"}


@pytest.mark.parametrize("pattern", FOREIGN)
def test_default_package_services_are_not_running(host: Host, pattern: str) -> None:
    running = host.check_output("systemctl list-units --no-legend --plain --state=active,activating,failed %s", pattern)
    assert running == ""


def test_no_unit_has_failed(host: Host) -> None:
    # A timer's look that a busy member did not answer in time has failed until the next one, 15 to 35 seconds later.
    failed = eventually(
        lambda: host.check_output("systemctl list-units --no-legend --plain --state=failed"), lambda units: not units
    )
    assert failed == ""


def test_no_service_was_restarted_by_systemd(host: Host) -> None:
    for service in SERVICES:
        assert host.check_output("systemctl show --property=NRestarts --value %s", service) == "0", service


@pytest.mark.parametrize("name", sorted(CERTIFICATES))
def test_private_keys_belong_to_their_service(host: Host, name: str) -> None:
    file = host.file(f"{TLS}/{name}")
    assert (file.user, file.mode) == (CERTIFICATES[name], 0o600)
    assert "PRIVATE KEY" in file.content_string


def test_host_stores_only_service_private_keys(host: Host) -> None:
    found = host.check_output(
        "grep --recursive --devices=skip --files-with-matches 'PRIVATE KEY-----' /etc /root /home"
    )
    # Debian's package ssl-cert makes a key that nobody here uses.
    keys = set(found.split()) - {"/etc/ssl/private/ssl-cert-snakeoil.key"}
    keys -= {f"/etc/ssh/ssh_host_{kind}_key" for kind in ("ecdsa", "ed25519", "rsa")}
    assert keys == {f"{TLS}/{name}" for name in CERTIFICATES}


def read_secrets(lab: Lab) -> set[str]:
    """Return every secret of the lab."""
    generated = {path.read_text().strip() for path in lab.exported.iterdir() if path.is_file() and path.name[0] != "."}
    found = generated | {lab.environment["PGPASSWORD"], lab.environment["VALKEY_PASSWORD"]}
    assert len(found) >= 8
    assert min(map(len, found)) >= SHORTEST_SECRET
    return found


def search_for_secrets(lab: Lab, node: str, command: str) -> str:
    """Run a command on a host that reads the secrets, one a line, from standard input; return what it prints."""
    container = lab.hosts[node].backend.hostname
    done = subprocess.run(
        ["docker", "exec", "-i", container, "sh", "-c", command],
        input="".join(f"{secret}\n" for secret in sorted(read_secrets(lab))),
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert done.returncode in {0, 1}, done.stderr
    return done.stdout


def test_secret_files_are_not_world_readable(lab: Lab, node: str) -> None:
    files = search_for_secrets(
        lab,
        node,
        "grep --recursive --devices=skip --files-with-matches --fixed-strings --file=- /etc /usr/local /root /run/holdfast",
    ).split()
    # Patroni's configuration and PgBouncer's list of users hold passwords: the search does find them.
    assert {"/etc/patroni/config.yml", "/etc/pgbouncer/userlist.txt"} <= set(files)
    for path in files:
        assert lab.hosts[node].file(path).mode & 0o007 == 0, path


@pytest.mark.parametrize("source", ["ps -eo args", "journalctl --no-pager --output=cat"])
def test_no_secret_is_in_a_process_list_or_the_journal(lab: Lab, node: str, source: str) -> None:
    patterns = "/run/holdfast-patterns"
    found = search_for_secrets(
        lab, node, f"umask 077; cat > {patterns}; {source} | grep --fixed-strings --file={patterns}; rm {patterns}"
    )
    assert found == ""


def test_secrets_on_the_controller_are_private(lab: Lab) -> None:
    assert {path.name for path in lab.secrets.rglob("*") if path.is_file()} == {".gitignore", "secrets.vault"}
    directories = [lab.secrets, *(path for path in lab.secrets.rglob("*") if path.is_dir())]
    for directory in directories:
        assert stat.S_IMODE(directory.stat().st_mode) == 0o700, directory
    for path in lab.secrets.rglob("*"):
        if path.is_file() and path.suffix != ".crt":
            assert stat.S_IMODE(path.stat().st_mode) == 0o600, path
    assert stat.S_IMODE((lab.directory / "connection.env").stat().st_mode) == 0o600


def test_every_host_and_the_repository_have_the_secret_store(lab: Lab) -> None:
    content = (lab.secrets / "secrets.vault").read_text()
    for host in lab.all_hosts.values():
        copy = host.file("/var/lib/holdfast/secrets/lab.vault")
        assert (copy.user, copy.mode, copy.content_string) == ("root", 0o600, content)
    repository = next(iter(lab.all_hosts.values())).file("/var/lib/pgbackrest/holdfast-secrets-lab.vault")
    assert repository.content_string == content


def test_git_ignores_the_lab_directory(lab: Lab) -> None:
    files = [path for path in lab.directory.rglob("*") if path.is_file()]
    assert files
    for path in files:
        ignored = subprocess.run(["git", "check-ignore", "--quiet", path], cwd=ROOT, check=False)
        assert ignored.returncode == 0, path


def test_time_is_synchronized(host: Host) -> None:
    # In a container the kernel's clock is not ours: the unit's own condition keeps it from running there.
    assert host.service("chrony.service").is_enabled
