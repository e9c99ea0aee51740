# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The copy takes over. One process on the primary's host does all of it, so that nothing else passes while clients wait.

Until the old server stops, a failure lets it serve on. From then on everything that is left is written down, and a killed run is continued.
"""

from __future__ import annotations

import socket
import time
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import Protocol
from urllib.parse import urlsplit

from ansible.module_utils.common.yaml import yaml_load

from ....files.content import read_text
from ....patroni.agent import api_urls, keys_of
from ....refusal import Refusal
from .. import cutover, steps, stopping
from . import queries
from .comparing import differing
from .copy_servers import Beside
from .traces import QUIET, UNSUBSCRIBE, Traces
from .verification import Proved

# How long the copy may take to have what the old server has, and members to come and go.
CATCH_SECONDS = 10.0
MEMBER_SECONDS = 30.0
# The timers that resume the pools wait for a pause no longer than a minute.
CHECKPOINT_SECONDS = 30.0
POLL_SECONDS = 0.05
# Of the stop, for tables that change all the time.
LAST_POLL_SECONDS = 0.5


class Pools(Protocol):
    """Clients that can wait."""

    def pause(self, seconds: float) -> Mapping[str, float]:
        """Let clients wait."""

    def resume(self, *, renew: bool) -> None:
        """Let them continue."""


class Switch:
    """Takes the place of the old server. Every method raises Refusal, OSError, EtcdError and PatroniError.

    Parameters: pools whose clients wait, if any; seconds that their transactions may last; replica, `none`, `streaming` or `synchronous`:
    which one has to follow before clients write.
    """

    def __init__(self, beside: Beside, config_file: str, pools: Pools | None, seconds: float, replica: str) -> None:
        self._beside, self._config_file = beside, config_file
        self._pools, self._seconds, self._replica = pools, seconds, replica
        self._host, self._old, self._new = beside.host, beside.host.old, beside.server
        self._traces = Traces(self._old, self._host.state["system"])
        self._begun = 0.0

    def run(self) -> dict[str, float | bool]:
        """Switch, or continue; return how long clients have waited, and whether they write now."""
        self._begun = time.monotonic()
        if not steps.reached(self._host.state, steps.STOPPED):
            # Where it was killed while the old server stopped, all that is left is written down.
            if self._old.runs():
                self._leave()
            else:
                self._pause()
            self._stop()
        if not steps.reached(self._host.state, steps.READY):
            self._take()
        if not steps.reached(self._host.state, steps.RUNNING):
            self._lead()
        is_open = self._open()
        waited = time.monotonic() - self._begun
        self._host.systemctl("enable")
        return {"seconds": round(waited, 1), "opened": is_open}

    def _leave(self) -> None:
        """Let clients wait until the copy has everything, and write down what it lacks. If that fails, the old server serves on."""
        proved = Proved.read(self._host)
        begun = time.monotonic()
        for server in (self._new, self._old):
            server.ask("CHECKPOINT", "template1")
        if time.monotonic() - begun > CHECKPOINT_SECONDS:
            raise Refusal(
                f"checkpoints take longer than {CHECKPOINT_SECONDS:.0f} s", "Run this again when clients write less"
            )
        # A host that boots in the middle must not bring the old cluster up.
        self._host.systemctl("disable")
        try:
            self._pause()
            self._host.save(reached=steps.STOPPING)
            cutover.shut_out(self._old, self._config_file)
            with ThreadPoolExecutor() as workers:
                changed = workers.map(
                    lambda name: self._old.ask(queries.changed_since(proved.horizon, proved.tables[name]), name),
                    proved.last,
                )
                values = workers.map(lambda name: self._old.ask(queries.SEQUENCES, name), proved.last)
                if names := [name for name, does in zip(proved.last, changed, strict=True) if does == "t"]:
                    raise Refusal(
                        f"somebody has changed roles or the schema of {', '.join(names)} just now", "Run this again"
                    )
                found = dict(zip(proved.last, values, strict=True))
            if not self._traces.wait_received(proved.follows, CATCH_SECONDS):
                raise Refusal(
                    f"the copy does not have everything after {CATCH_SECONDS:.0f} s", f"{self._beside.log} says more"
                )
            differing(self._old, self._new, proved.busy, LAST_POLL_SECONDS, lambda: None)
            replace(proved, values=found).write(self._host)
        except BaseException:
            cutover.admit(self._old, yaml_load(read_text(self._config_file))["postgresql"]["pg_hba"])
            self._host.save(reached=steps.PREPARED)
            if self._pools:
                self._pools.resume(renew=False)
            self._host.systemctl("enable")
            raise

    def _pause(self) -> None:
        self._begun = time.monotonic()
        if self._pools:
            self._pools.pause(self._seconds)

    def _stop(self) -> None:
        """Stop the old server, which waits until the copy has its last word. Other members see in etcd that they have to leave."""
        keys_of(self._beside.member, cutover.ETCD_SECONDS).put("initialize", self._host.state["system"])
        with ThreadPoolExecutor() as workers:
            patroni = workers.submit(self._host.systemctl, "stop")
            stopping.stop(self._host, "", 0)
            patroni.result()

    def _take(self) -> None:
        """Give the copy what it lacks, each database at once and whole, and end the subscriptions."""
        self._beside.run()
        proved = Proved.read(self._host)
        subscribed = self._new.read(queries.SUBSCRIBED, "template1")

        def take(database: str) -> None:
            ends = f"{proved.last[database]}\n{UNSUBSCRIBE}" if database in subscribed else ""
            self._new.ask(f"BEGIN; {ends}\n{proved.values[database]}\nCOMMIT;", database, environment=QUIET)

        with ThreadPoolExecutor() as workers:
            list(workers.map(take, proved.last))
        self._host.take_place()
        self._host.save(reached=steps.READY)

    def _lead(self) -> None:
        """Let Patroni lead with the copy, which lets no client in yet."""
        self._wait_for_others()
        cutover.start(self._host, self._config_file, lead=True)
        self._host.systemctl("start")
        self._host.save(reached=steps.RUNNING)

    def _wait_for_others(self) -> None:
        """Wait until no other member's Patroni answers: one that sees the copy's configuration beside old data ends its server."""
        member = self._beside.member
        urls = {
            name: url
            for name, url in api_urls(keys_of(member, cutover.ETCD_SECONDS)).items()
            if name != member["name"] and url
        }
        deadline = time.monotonic() + MEMBER_SECONDS
        while left := [name for name, url in urls.items() if _answers(url)]:
            if time.monotonic() >= deadline:
                raise Refusal(
                    f"Patroni of {', '.join(left)} still runs after {MEMBER_SECONDS:.0f} s", "Look at its journal there"
                )
            time.sleep(POLL_SECONDS)

    def _open(self) -> bool:
        """Let clients in as soon as a replica follows; return whether one did."""
        cutover.wait_until_leading(self._host.new, MEMBER_SECONDS)
        if self._replica != "none":
            synchronous = self._replica == "synchronous"
            try:
                cutover.wait_for_replica(self._host, self._config_file, synchronous=synchronous, seconds=CATCH_SECONDS)
            except Refusal:
                return False
        cutover.let_in(self._host, self._config_file)
        if self._pools:
            self._pools.resume(renew=True)
        self._host.systemctl("reload")
        return True


def _answers(url: str) -> bool:
    """Return whether somebody listens at the address of a URL."""
    where = urlsplit(url)
    try:
        socket.create_connection((where.hostname, where.port), 1).close()
    except OSError:
        return False
    return True


def step_aside(beside: Beside, seconds: float) -> None:
    """End a replica's Patroni as soon as the primary's old server goes, so that nobody reads old data there.

    Its PostgreSQL runs on, and has the last WAL. Raises Refusal after seconds, EtcdError, OSError.
    """
    keys, deadline = keys_of(beside.member, cutover.ETCD_SECONDS), time.monotonic() + seconds
    while (found := keys.get("initialize")) is None or found.value != beside.host.state["system"]:
        if time.monotonic() >= deadline:
            raise Refusal(
                f"the primary's old server did not go within {seconds:.0f} s", "The messages of the primary say why"
            )
        time.sleep(POLL_SECONDS)
    beside.host.save(reached=steps.STOPPING)
    beside.host.systemctl("stop")
