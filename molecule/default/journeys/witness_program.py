# SPDX-License-Identifier: Apache-2.0
"""Applications of Marten and Akka.NET beside the lab: the program that HOLDFAST_WITNESS names, and what two of its daemons saw."""

from __future__ import annotations

import itertools
import json
import os
import subprocess
import threading
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab_access import Lab

DAY = 86400
ROUND_SECONDS = 40
# Lines of two daemons that lie closer than this are of one moment.
MOMENT_SECONDS = 0.6


def program() -> str:
    """Return the program. Raises AssertionError where there is none."""
    found = os.environ.get("HOLDFAST_WITNESS", "")
    assert Path(found).is_file(), (
        "HOLDFAST_WITNESS names no program that uses Marten and Akka.NET; set it, then run again"
    )
    return found


def connection(lab: Lab, port: int, database: str) -> str:
    """Return how Npgsql connects, with full verification."""
    certificate, key = lab.client_certificate
    settings = {
        "Host": lab.vip,
        "Port": port,
        "Database": database,
        "Username": lab.environment["PGUSER"],
        "Password": lab.environment["PGPASSWORD"],
        "SSL Mode": "VerifyFull",
        "Root Certificate": lab.certificate_authority,
        "SSL Certificate": certificate,
        "SSL Key": key,
        "No Reset On Close": "true",
        "Timeout": 30,
        "Command Timeout": 60,
    }
    return ";".join(f"{name}={value}" for name, value in settings.items())


class Application:
    """One run of the program, beside whatever the block does; its lines go to a file."""

    def __init__(self, where: str, output: Path, *words: str) -> None:
        self._output = output
        with output.open("w") as file:
            self._process = subprocess.Popen(
                [program(), *words], env={**os.environ, "WITNESS_CONNECTION": where}, stdout=file, stderr=file
            )

    def __enter__(self) -> Application:
        return self

    def __exit__(self, *_error: object) -> None:
        self._process.kill()
        self._process.wait()

    @property
    def lines(self) -> list[dict[str, Any]]:
        """What it told until now."""
        whole = [line for line in self._output.read_text().splitlines() if line.startswith("{") and line.endswith("}")]
        return [json.loads(line) for line in whole]

    def wait(self, seconds: float = 300) -> None:
        """Wait for its good end."""
        status = self._process.wait(seconds)
        assert status == 0, f"status {status}: {self._output.read_text()[-2000:]}"

    def result(self, seconds: float = 300) -> dict[str, Any]:
        """Wait for its end; return the last thing that it told."""
        status = self._process.wait(seconds)
        told = self.lines
        assert told, f"status {status}: {self._output.read_text()[-2000:]}"
        return told[-1]


class Writers:
    """Clients that append new streams through a pool, in rounds, until the block ends."""

    def __init__(self, where: str, schema: str, folder: Path) -> None:
        self._where, self._schema, self._folder = where, schema, folder
        self._end = threading.Event()
        self._thread = threading.Thread(target=self._run)
        self.rounds: list[dict[str, Any]] = []
        self.acknowledged = folder / "acknowledged"

    def _run(self) -> None:
        while not self._end.is_set():
            ids = self._folder / "ids"
            words = (
                "marten",
                "load",
                "--schema",
                self._schema,
                "--clients",
                "2",
                "--seconds",
                str(ROUND_SECONDS),
                "--out",
                str(ids),
            )
            with Application(self._where, self._folder / "load", *words) as load:
                self.rounds.append(load.result())
            with self.acknowledged.open("a") as file:
                file.write(ids.read_text())

    def __enter__(self) -> Writers:
        self._thread.start()
        return self

    def __exit__(self, *_error: object) -> None:
        self._end.set()
        self._thread.join()

    def verified(self) -> dict[str, Any]:
        """Return how many acknowledged streams are missing, or projected wrongly."""
        words = ("marten", "verify", "--schema", self._schema, "--acknowledged", str(self.acknowledged))
        with Application(self._where, self._folder / "verify", *words) as judge:
            return judge.result()


@dataclass(frozen=True)
class Leadership:
    """Seconds in which both daemons led, and the longest in which none did after one had."""

    both: float
    none: float


def leads(line: dict[str, Any]) -> bool:
    """Return whether a daemon says that it projects. An agent that has stopped is still listed."""
    return any(agent.endswith("Running") for agent in line.get("agents", ()))


def leadership(lines: Sequence[Sequence[dict[str, Any]]]) -> Leadership:
    """Return who led, out of the lines of two daemons, which come once a second: `t` is the time of day, `agents` what runs there.

    A daemon that can't reach its database tells an error in place of its agents.
    """
    # A run may pass midnight; none lasts half a day.
    origin = _seconds(lines[0][0]["t"]) - DAY / 2
    first, second = (
        [((_seconds(line["t"]) - origin) % DAY, leads(line)) for line in told if "agents" in line] for told in lines
    )
    both = sum(runs and any(other and abs(at - then) < MOMENT_SECONDS for then, other in second) for at, runs in first)
    led = sorted([at for at, runs in (*first, *second) if runs] + [first[-1][0]])
    return Leadership(both, max((later - at for at, later in itertools.pairwise(led)), default=DAY))


def _seconds(clock: str) -> float:
    hours, minutes, seconds = clock.split(":")
    return int(hours) * 3600 + int(minutes) * 60 + float(seconds)
