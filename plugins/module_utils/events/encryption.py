# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Files of archives that only the holders of some keys can read, by the program age (age-encryption.org/v1).

A recipient is a public key, an identity the text of a file with its private key. An export needs recipients alone, so the host that
keeps an archive can't read it. An identity reaches age through a pipe, and is never part of a command line, a file or a message.
"""

from __future__ import annotations

import contextlib
import os
import re
import shutil
import subprocess
from collections.abc import Iterable, Iterator, Sequence
from typing import IO, Any, cast

from ..refusal import Refusal
from ..running import Process, finished
from .archive import Archive

ENDING = ".age"
# An X25519 key in Bech32. For other forms age would start a plugin.
_RECIPIENT = re.compile(r"age1[02-9ac-hj-np-z]{58}")


def recipients(given: Iterable[str]) -> tuple[str, ...]:
    """Return recipients, sorted and each once. Raises Refusal without the text, which may be a private key."""
    listed = list(given)
    for number, text in enumerate(listed, 1):
        if not _RECIPIENT.fullmatch(text):
            raise Refusal(
                f"recipient {number} is not a public key of age; allowed are age1 and 58 letters and digits",
                "Give what `age-keygen -y FILE` prints",
            )
    return tuple(sorted(set(listed)))


def require_recipients(chosen: Sequence[str]) -> None:
    """Raise Refusal if age is missing or refuses a recipient, as it does one with a typing error."""
    if not chosen:
        return
    done = finished(_age(*_to(chosen)), "")
    if done.returncode:
        raise Refusal(f"{_first_line(done.stderr)}. Nothing was written", "Give what `age-keygen -y FILE` prints")


def require_identity(archive: Archive, folder: str, identity: str) -> None:
    """Raise Refusal if an archive in a folder is encrypted and the identity does not open it."""
    if not archive.recipients:
        return
    whose = f"archive {archive.name} is encrypted for {', '.join(archive.recipients)}"
    if not identity.strip():
        raise Refusal(f"{whose}, and no identity is given. Nothing was written", "Give the identity of a recipient")
    smallest = min((os.path.join(folder, part.file) for part in archive.parts), key=os.path.getsize)
    if finished(_age("--decrypt", "--identity=-", f"--output={os.devnull}", smallest), identity).returncode:
        raise Refusal(
            f"{whose}, and the identity does not open it. Nothing was written",
            "Give the identity of a recipient as age-keygen wrote it, without a passphrase",
        )


@contextlib.contextmanager
def encrypted(source: IO[Any], chosen: Sequence[str]) -> Iterator[IO[Any]]:
    """Give a pipe with the content of another one, encrypted if there are recipients. Raises Refusal if age fails."""
    if not chosen:
        yield source
        return
    with contextlib.ExitStack() as stack:
        process = stack.enter_context(_running(_to(chosen), source, "encrypt a part"))
        # If age ends early, the writer gets an error and does not wait for a reader.
        source.close()
        yield cast("IO[Any]", process.stdout)


@contextlib.contextmanager
def opened(path: str, identity: str) -> Iterator[IO[Any]]:
    """Give the content of a file, decrypted if its name says so. Raises Refusal if age fails, and OSError."""
    if not path.endswith(ENDING):
        with open(path, "rb") as file:
            yield file
        return
    with contextlib.ExitStack() as stack:
        options = ["--decrypt", "--identity=-", path]
        process = stack.enter_context(_running(options, subprocess.PIPE, f"decrypt {path} whole"))
        with cast("IO[Any]", process.stdin) as reported:
            reported.write(identity.encode())
        yield cast("IO[Any]", process.stdout)


@contextlib.contextmanager
def _running(options: Sequence[str], stdin: IO[Any] | int, work: str) -> Iterator[Process]:
    with Process(_age(*options), stdin=stdin, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
        yield process
    if process.returncode:
        raise Refusal(f"age can't {work} (status {process.returncode})")


def _age(*options: str) -> list[str]:
    if shutil.which("age") is None:
        raise Refusal("age is missing on this host", "Install the package age")
    return ["setpriv", "--pdeathsig=KILL", "--", "age", *options]


def _to(chosen: Sequence[str]) -> list[str]:
    return [f"--recipient={recipient}" for recipient in chosen]


def _first_line(text: str) -> str:
    return text.strip().partition("\n")[0]
