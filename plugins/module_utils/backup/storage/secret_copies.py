# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The copies of the secret store that are kept with the backups, one in each repository and off-site target.

The store contains the passphrases of these destinations, so their own encryption is not applied to it. Object stores are accessed
with rclone, because pgBackRest 2.60 has no repo-put.
"""

from __future__ import annotations

import contextlib
import os
import pwd
import shutil
import tempfile
from collections.abc import Iterator, Mapping
from typing import Any

from ...errors import OperationError
from ...health import Finding
from ...host.apt import probe
from ...host.files import secret_store
from ...host.progress.command import run_program
from ...pgbackrest.command_options import build_storage_options
from ..scheduling import context as contexts
from . import offsite

# The options of the `destinations` query (destination_checks.ARGUMENTS).
Options = Mapping[str, Any]
# $1 is the path. Several hosts may write to a shared file system at once.
WRITE = 'new=$(mktemp "$1.XXXXXX") && cat > "$new" && sync "$new" && mv "$new" "$1" && sync "${1%/*}"'


class DirectoryCopy:
    """The copy in a repository on a file system. It is accessed as postgres, who controls the directory."""

    def __init__(self, path: str) -> None:
        self.location = path
        self._user = "postgres" if any(account.pw_name == "postgres" for account in pwd.getpwall()) else ""

    def read(self) -> str:
        """Return the content, or an empty string if there is no copy. Raises OperationError."""
        script = 'if [ -f "$1" ]; then cat "$1"; fi'
        return run_program(["sh", "-c", script, "sh", self.location], user=self._user, seconds=offsite.LIST_SECONDS)

    def write(self, content: str, suffix: str = "") -> None:
        """Replace the copy, or the file whose name also has a suffix. Raises OperationError."""
        command = ["sh", "-c", WRITE, "sh", self.location + suffix]
        run_program(
            command, user=self._user, given=content, seconds=offsite.LIST_SECONDS, what=f"Writing {self.location}"
        )


class BucketCopy:
    """The copy in an object store or on an SFTP server. The methods are those of DirectoryCopy."""

    def __init__(self, context: contexts.BackupContext, entry: Options, name: str, *, is_offsite: bool) -> None:
        self._context, self._name, self._is_offsite = context, name, is_offsite
        self._target = offsite.OffsiteTarget(context, entry)
        self.location = f"{self._target.location}/{name}"

    def read(self) -> str:
        """Return the content, or an empty string if there is no copy. Raises OperationError."""
        return self._target.read_file(self._name)

    def write(self, content: str, suffix: str = "") -> None:
        """Replace the copy. Raises OperationError, also if the off-site target belongs to another cluster."""
        if self._is_offsite:
            offsite.require_target_ownership(self._context, self._target)
        self._target.write_file(self._name + suffix, content)


def download_copies(options: Options) -> tuple[dict[str, str], list[str]]:
    """Return the copies by location, and an error for each destination that is unreachable. Raises OSError."""
    found, errors = {}, []
    with provide_rclone(is_needed=_has_remote_copy(options)):
        for copy in _list_copies(options):
            try:
                found[copy.location] = copy.read()
            except OperationError as error:
                errors.append(f"Cannot read the secret store in {copy.location}: {error}")
    return found, errors


def upload_copies(options: Options, request: Options, *, check_mode: bool) -> tuple[list[str], list[str]]:
    """Write a revision (secret_store.ARGUMENTS) to the destinations. Return the locations that differed, and the errors.

    A copy from which the revision was not derived may be the only key to some backups, so it is kept under another name.
    """
    changed, errors, content = list[str](), list[str](), request["content"]
    # The destinations of a cluster that has not been deployed may not exist, or may belong to another.
    if not os.path.exists("/etc/holdfast/cluster-name"):
        return [], []
    with provide_rclone(is_needed=_has_remote_copy(options)):
        for copy in _list_copies(options):
            try:
                if (found := copy.read()) == content:
                    continue
                digest = secret_store.compute_digest(found)
                if found and digest not in request["ancestors"] and not check_mode:
                    copy.write(found, f".{digest}")
                if not check_mode:
                    copy.write(content)
                changed.append(copy.location)
            except OperationError as error:
                errors.append(f"Cannot update the secret store in {copy.location}: {error}")
    return changed, errors


def check_copies(options: Options) -> Iterator[Finding]:
    """Yield a finding for each destination that lacks the current revision."""
    for copy in _list_copies(options):
        # backup_repository_unreachable reports an outage.
        with contextlib.suppress(OperationError):
            if not (found := secret_store.compute_digest(copy.read())) or found != options["store_digest"]:
                problem = f"the copy of the secret store is {'outdated' if found else 'missing'}"
                yield Finding(
                    "secret_store_copy", "warning", copy.location, problem, "a current copy", "Run secrets.yml."
                )


def _list_copies(options: Options) -> list[DirectoryCopy | BucketCopy]:
    name = f"holdfast-secrets-{options['cluster']}.vault"
    deployed = contexts.load_backup_context(contexts.CONFIG).config if os.path.exists(contexts.CONFIG) else {}
    context = contexts.BackupContext({**deployed, "cluster": options["cluster"], "addresses": options["addresses"]})
    copies: list[DirectoryCopy | BucketCopy] = []
    for entry in (entry for entry in options["repositories"] if entry["own"]):
        if build_storage_options(entry):
            copies.append(BucketCopy(context, offsite.convert_repository(entry), name, is_offsite=False))
        else:
            copies.append(DirectoryCopy(f"{entry['path']}/{name}"))
    return [*copies, *(BucketCopy(context, entry, name, is_offsite=True) for entry in options["offsite"])]


def _has_remote_copy(options: Options) -> bool:
    return bool(options["offsite"]) or any(one["own"] and build_storage_options(one) for one in options["repositories"])


@contextlib.contextmanager
def provide_rclone(*, is_needed: bool = True) -> Iterator[None]:
    """Put a temporary copy of rclone on the PATH if the host needs it before site.yml has installed it. Raises OSError."""
    if shutil.which("rclone") or not is_needed:
        yield
        return
    # /tmp is often mounted noexec.
    with tempfile.TemporaryDirectory(prefix="holdfast-rclone-", dir="/var/cache") as root:
        probe.unpack_package("rclone", root)
        os.chmod(root, 0o755)
        os.environ["PATH"] += f":{root}/usr/bin"
        yield
