# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The format of the secret store, and the choice between its copies. No I/O.

A revision is an Ansible Vault file, identified by the digest of its encrypted text. It lists the digests of all earlier revisions.
An outdated copy can therefore be recognized without decrypting it, both by a host and after the passphrase has changed.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Mapping
from dataclasses import dataclass, field

from ...module_utils.errors import OperationError

# This many random hexadecimal digits have 128 bits. The number of distinct characters only rules out filler.
MIN_PASSPHRASE_LENGTH, MIN_DISTINCT_CHARACTERS = 32, 8
PASSPHRASE_REMEDY = (
    "Pass the cluster's passphrase with --vault-password-file or another vault password source; see docs/secrets.md"
)
# The formats of client certificates that are not text.
_BINARY_SUFFIXES = (".der", ".p12")


@dataclass(frozen=True)
class Revision:
    """The decrypted content of a revision.

    files: contents by relative path. ancestors: the digests of the revisions that it was derived from, oldest first.
    abandoned: the digests of revisions whose passphrase was lost. is_local: it was created without contacting the hosts.
    """

    cluster: str
    files: Mapping[str, bytes] = field(default_factory=dict)
    ancestors: tuple[str, ...] = ()
    abandoned: tuple[str, ...] = ()
    is_local: bool = False

    def to_json(self) -> str:
        """Return the text that is encrypted, and that `ansible-vault view` prints."""
        files = {
            name: (base64.b64encode(content) if name.endswith(_BINARY_SUFFIXES) else content).decode(
                errors="surrogateescape"
            )
            for name, content in sorted(self.files.items())
        }
        return json.dumps({**vars(self), "files": files}, indent=1)

    @classmethod
    def from_json(cls, text: str | bytes) -> Revision:
        """Parse the output of to_json. Raises ValueError, LookupError or TypeError for another document."""
        found = json.loads(text)
        files = {
            name: base64.b64decode(content)
            if name.endswith(_BINARY_SUFFIXES)
            else content.encode(errors="surrogateescape")
            for name, content in found["files"].items()
        }
        return cls(found["cluster"], files, tuple(found["ancestors"]), tuple(found["abandoned"]), found["is_local"])


def select_newest_revision(cluster: str, digests: Mapping[str, str], revisions: Mapping[str, Revision]) -> str:
    """Return the digest of the revision that supersedes all other copies, or an empty string if there is no copy.

    digests has the digest of the copy at each location. revisions has the content of those that could be decrypted.
    Raises OperationError if a copy belongs to another cluster, has diverged, or may be newer but cannot be decrypted.
    """

    def list_locations(*wanted: str) -> str:
        return ", ".join(sorted(location for location, digest in digests.items() if digest in wanted))

    for digest, revision in revisions.items():
        if revision.cluster != cluster:
            raise OperationError(
                f"The secret store in {list_locations(digest)} belongs to the cluster '{revision.cluster}'",
                "Give each cluster its own cluster_secrets_dir",
            )
    newest = max(sorted(revisions), key=lambda digest: len(revisions[digest].ancestors), default="")
    known = {newest, *revisions[newest].ancestors, *revisions[newest].abandoned} if newest else set()
    others = set(digests.values()) - known
    if unreadable := list_locations(*(others - revisions.keys())):
        damaged = ". If only this copy is damaged, move it away" if newest else ""
        raise OperationError(f"No vault password opens the secret store in {unreadable}", PASSPHRASE_REMEDY + damaged)
    if others:
        raise OperationError(
            f"The secret store in {list_locations(*others)} has diverged from the one in {list_locations(newest)}",
            "Compare the files with ansible-vault view, and move the one that the cluster does not use. A store with is_local was"
            " created by kubernetes.yml",
        )
    return newest


def is_strong_passphrase(passphrase: bytes) -> bool:
    """Return whether a passphrase is long and varied enough to have been generated with at least 128 bits."""
    return len(passphrase) >= MIN_PASSPHRASE_LENGTH and len(set(passphrase)) >= MIN_DISTINCT_CHARACTERS
