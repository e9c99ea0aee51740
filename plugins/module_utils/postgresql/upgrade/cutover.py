# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of an upgrade from the first start of the new version on: forward until the old data goes, or back until clients write."""

from __future__ import annotations

import contextlib
import os
import shutil
import time
from collections.abc import Sequence

from ansible.module_utils.common.yaml import yaml_dump, yaml_load

from ...files.content import read_text, replace_file
from ...files.rights import rights_of
from ...patroni import waking
from ...patroni.agent import keys_of
from ...patroni.rest import Client, login_of
from ...pgbackrest import wal_place
from ...refusal import Refusal
from . import handover, steps
from .host import Host
from .server import POLL_SECONDS, Server

ETCD_SECONDS = 5.0
# A turn of Patroni takes about as long.
WAKE_SECONDS = 0.5
# Looks in a row, some 30 ms each, without a client.
QUIET_POLLS = 3


def start(host: Host, config_file: str, *, lead: bool) -> None:
    """Let Patroni find the new data at its next start. Raises Refusal, OSError, EtcdError.

    lead: whether this host leads the cluster, which etcd is told. It lets no client in, as replicas take no writes anyway.
    """
    if not os.path.exists(host.places.former):
        _write(host.places.former, read_text(config_file))
    text = read_text(host.places.coming)
    config = yaml_load(text)
    _replace(config_file, yaml_dump(handover.closed(config)) if lead else text)
    # A server on the old data would write to shared files, and pgBackRest would find the old cluster's archive by it.
    host.hide_control()
    if lead:
        handover.hand_over(
            keys_of(config, ETCD_SECONDS), host.state["system"], config, copied=steps.is_copy(host.state)
        )
    host.save(reached=steps.STARTED)


def wait_until_leading(server: Server, seconds: float) -> None:
    """Wait until a server answers, and takes writes. Raises Refusal."""
    deadline = time.monotonic() + seconds
    while True:
        # A server that starts refuses connections.
        with contextlib.suppress(Refusal):
            if server.ask("SELECT pg_is_in_recovery()") == "f":
                return
        if time.monotonic() >= deadline:
            raise Refusal(
                f"PostgreSQL {server.version} does not lead after {seconds:.0f} s", "Look at the journal of Patroni"
            )
        # Nothing tells of a promotion: the server has to be asked again.
        time.sleep(POLL_SECONDS)


def wait_for_replica(host: Host, config_file: str, *, synchronous: bool, seconds: float) -> None:
    """Wait until a replica has what is written here, and commits wait for that if synchronous. Raises Refusal, PatroniError.

    Patroni looks at its replicas once in a loop, while clients wait: it is woken.
    """
    config = yaml_load(read_text(config_file))
    rest = config["restapi"]
    url = f"https://{rest['connect_address']}"
    patroni = Client(url, rest["cafile"], rest["certfile"], ETCD_SECONDS, login=login_of(config))
    call = waking.call_of(patroni.get("/config"))
    states = "'sync', 'quorum'" if synchronous else "'async', 'potential', 'sync', 'quorum'"
    question = f"SELECT count(*) > 0 FROM pg_stat_replication WHERE state = 'streaming' AND sync_state IN ({states})"
    deadline = time.monotonic() + seconds
    while host.new.ask(question) != "t":
        if time.monotonic() >= deadline:
            kind = "synchronous replica" if synchronous else "replica"
            raise Refusal(f"no {kind} follows after {seconds:.0f} s", "Look at the journal of Patroni on the replicas")
        waking.wake([patroni], call)
        time.sleep(WAKE_SECONDS)


def let_in(host: Host, config_file: str) -> None:
    """Let clients in: from here on there is no way back without a loss. Raises Refusal, OSError."""
    text = read_text(host.places.coming)
    host.save(reached=steps.OPEN)
    _replace(config_file, text)
    # Patroni reads its configuration once in a loop, and clients wait.
    admit(host.new, yaml_load(text)["postgresql"]["pg_hba"])


def shut_out(old: Server, config_file: str) -> None:
    """End the sessions of clients of the old server, and let none in again until Patroni writes its rules. Raises Refusal, OSError."""
    admit(old, handover.closed(yaml_load(read_text(config_file)))["postgresql"]["pg_hba"])
    mine = ", ".join(f"'{name}'" for name in handover.OWN_USERS)
    clients = f"FROM pg_stat_activity WHERE backend_type = 'client backend' AND usename NOT IN ({mine})"
    end = f"SELECT count(pg_terminate_backend(pid, 1000)) {clients}"
    # A server that reloads its rules may still let somebody in by those before.
    inspections = 0
    while inspections < QUIET_POLLS:
        inspections = inspections + 1 if old.ask(end) == "0" else 0


def admit(server: Server, lines: Sequence[str]) -> None:
    """Let a running server go by other lines of pg_hba.conf, until Patroni writes its own. Raises Refusal, OSError."""
    with rights_of(server.data_dir):
        replace_file(os.path.join(server.data_dir, "pg_hba.conf"), "\n".join([*lines, ""]), mode=0o600)
    server.run("pg_ctl", "reload", f"--pgdata={server.data_dir}")


def back(host: Host, config_file: str, *, lead: bool) -> None:
    """Give the old data its place again. Raises Refusal, OSError, EtcdError.

    lead: whether this host's old data is the cluster's from now on. Old data that the new version wrote to is deleted, and Patroni copies
    the leader's.
    """
    for server in (host.new, host.old):
        if server.exists:
            server.stop()
    whole = steps.is_whole(host.state)
    if lead and not steps.can_lead_back(host.state):
        raise Refusal(f"{host.old.data_dir} is not all that clients have written, or the new version wrote to it")
    if steps.reached(host.state, steps.OPEN):
        host.save(rolling_back=True)
    host.remove_new()
    if whole:
        host.restore_control()
        host.old_wal_back()
        host.forget_copy()
    elif os.path.exists(host.old.data_dir):
        wal_place.remove(host.old.data_dir, host.places.wal_dir)
    former = read_text(host.places.former)
    if former:
        _replace(config_file, former)
    if lead:
        config = yaml_load(read_text(config_file))
        system = host.old.control()["Database system identifier"]
        handover.hand_over(keys_of(config, ETCD_SECONDS), system, config)


def end(host: Host) -> None:
    """Write down that the upgrade is finished, and delete what went between hosts: passwords are in there. Raises OSError."""
    for path in (host.places.archive, host.places.coming, host.places.former, host.places.takeover):
        with contextlib.suppress(FileNotFoundError):
            os.unlink(path)
    host.save(reached=steps.DONE)


def forget(host: Host) -> None:
    """End an upgrade that went back, or never stopped anything. Raises Refusal, OSError."""
    if host.new.exists:
        host.new.stop()
    host.remove_new()
    shutil.rmtree(host.places.folder)


def clean_up(host: Host) -> None:
    """Delete the old data. Raises Refusal, OSError."""
    steps.refuse_cleanup(host.state)
    if os.path.exists(host.old.data_dir):
        wal_place.remove(host.old.data_dir, host.places.wal_dir)
    shutil.rmtree(host.places.folder)


def _write(path: str, text: str) -> None:
    replace_file(path, text, mode=0o600)


def _replace(path: str, text: str) -> None:
    """Write a file anew, with the rights that it has. Raises OSError."""
    found = os.stat(path)
    replace_file(path, text, mode=found.st_mode & 0o7777, uid=found.st_uid, gid=found.st_gid)
