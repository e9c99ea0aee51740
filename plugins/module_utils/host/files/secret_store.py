# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""A host's copy of the encrypted secret store. The host cannot decrypt it, and compares revisions only by their digests."""

from __future__ import annotations

import hashlib
import os
from collections.abc import Mapping
from typing import Any

from ...errors import OperationError
from .content import create_directories, read_text, replace_file

DIRECTORY = "/var/lib/holdfast/secrets"
DIGEST_LENGTH = 16
# The options of a request to store a revision. plugin_utils/secrets/revisions.py describes them.
ARGUMENTS: dict[str, Any] = {
    "cluster": {"type": "str", "required": True},
    "content": {"type": "str", "default": "", "no_log": True},
    "ancestors": {"type": "list", "elements": "str", "default": []},
    "abandoned": {"type": "list", "elements": "str", "default": []},
}


def get_path(cluster: str) -> str:
    """Return the path of a host's copy. A host keeps it after destroy.yml, and may then join another cluster."""
    return f"{DIRECTORY}/{cluster}.vault"


def compute_digest(content: str) -> str:
    """Return the identifier of an encrypted revision, or an empty string if there is no content."""
    return hashlib.sha256(content.encode()).hexdigest()[:DIGEST_LENGTH] if content else ""


def update_copy(request: Mapping[str, Any], *, check_mode: bool = False) -> bool:
    """Durably replace the host's copy with the revision in a request (ARGUMENTS), if there is one. Return whether it differed.

    Raises OperationError unless the host's copy is that revision or an earlier one, and OSError.
    """
    path, content = get_path(request["cluster"]), request["content"]
    found = compute_digest(existing := read_text(path))
    if found not in ("", compute_digest(content), *request["ancestors"], *request["abandoned"]):
        raise OperationError(
            f"{path} is not the secret store that this run has read. Another run may have changed it",
            "Rerun the playbook",
        )
    if content in ("", existing):
        return False
    if not check_mode:
        create_directories(DIRECTORY)
        # Its passphrase may still be found.
        if found in request["abandoned"]:
            os.replace(path, f"{path}.{found}")
        replace_file(path, content, mode=0o600)
    return True
