#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Module that manages a pgBackRest stanza."""

from __future__ import annotations

DOCUMENTATION = r"""
module: pgbackrest_stanza
short_description: Create or upgrade a pgBackRest stanza
version_added: 0.2.0
author:
  - The holdfast.persistence authors (@holdfast)
description:
  - Creates the stanza if it is missing from a repository, and upgrades it if it refers to an older PostgreSQL major version.
  - Fails if a repository contains backups of another cluster with the same name, unless O(new_cluster) is set.
  - Runs pgBackRest as the C(postgres) user. Requires a backup configuration in C(/etc/pgbackrest.conf) on the host.
requirements:
  - psycopg2 or psycopg (3) on the host
options:
  stanza:
    description: Name of the stanza.
    type: str
    required: true
  repositories:
    description: Repository numbers, as defined in the pgBackRest configuration.
    type: list
    elements: int
    required: true
  postgresql_version:
    description: PostgreSQL major version of the cluster.
    type: str
    required: true
  new_cluster:
    description: Whether to reuse a stanza that belongs to a previous cluster with the same name. Existing backups are kept.
    type: bool
    default: false
  addresses:
    description: Addresses of this cluster's hosts. If set, a stanza is not taken over while a primary at another address is using it.
    type: list
    elements: str
    version_added: 0.4.0
  primary_only:
    description: Whether to skip the host if it is a PostgreSQL replica.
    type: bool
    default: false
  port:
    description: Port of the local PostgreSQL server. Used with O(primary_only).
    type: int
    default: 5432
attributes:
  check_mode:
    description: Reports whether the stanza would be created.
    support: partial
    details:
      - Check mode does not verify that an existing stanza matches the cluster.
  diff_mode:
    description: Lists the repositories that contain the stanza.
    support: full
"""

EXAMPLES = r"""
- name: Create the stanza
  holdfast.persistence.pgbackrest_stanza:
    stanza: lab
    repositories: [1]
    postgresql_version: "17"

- name: Check which repositories are missing the stanza
  holdfast.persistence.pgbackrest_stanza:
    stanza: lab
    repositories: [1, 2]
    postgresql_version: "17"
  check_mode: true
"""

RETURN = r"""
actions:
  description: Actions performed, in order. In check mode, the actions that would be performed.
  type: list
  elements: str
  returned: success
  sample: [create]
missing:
  description: Repositories that were missing the stanza, identified by number.
  type: list
  elements: int
  returned: success
  sample: [1]
"""

from collections.abc import Sequence
from functools import partial

from ansible.module_utils.basic import AnsibleModule

from ..module_utils.errors import OperationError
from ..module_utils.host.polling import poll
from ..module_utils.pgbackrest import heartbeat
from ..module_utils.pgbackrest.reachable_hosts import exclude_unreachable_hosts
from ..module_utils.pgbackrest.repository import LOCK_ERROR, Stanza, parse_pgbackrest_info
from ..module_utils.postgresql.client import SqlClient

MISMATCH = "do not match the database"
LOCK_SECONDS = 30


def run_pgbackrest(module: AnsibleModule, *arguments: str) -> tuple[int, str, str]:
    """Run pgBackRest as postgres and return its exit status, stdout and stderr."""
    command = ["runuser", "--user", "postgres", "--", "pgbackrest", f"--stanza={module.params['stanza']}", *arguments]
    return module.run_command(command, cwd="/")


def run_with_lock_retry(module: AnsibleModule, command: str, *, wait: bool = True) -> tuple[int, str, str]:
    """Run a command that locks the stanza. An archive-push that fails on a missing or outdated stanza holds that lock briefly."""
    # pgBackRest does not wait for its lock.
    for _attempt in poll(LOCK_SECONDS if wait else 0, 0.3):
        code, out, err = run_pgbackrest(module, "--log-level-console=warn", *exclude_unreachable_hosts(), command)
        if not (code and LOCK_ERROR in out + err):
            break
    return code, out, err


def query_repositories(module: AnsibleModule, arguments: Sequence[str]) -> str:
    """Return the output of a pgBackRest command that reads the repositories. Raises OperationError."""
    code, out, err = run_pgbackrest(module, *arguments)
    if code:
        raise OperationError(f"pgBackRest cannot read its repositories: {err.strip() or out.strip()}")
    return out


def is_replica(module: AnsibleModule) -> bool:
    """Return whether the local PostgreSQL server is in recovery. Fails the module on error."""
    client = SqlClient(port=module.params["port"], system_user="postgres")
    try:
        replica = client.fetch_value("SELECT pg_is_in_recovery()")
    except OperationError as error:
        module.fail_json(msg=f"Cannot determine whether the local PostgreSQL server is the primary: {error}")
    return bool(replica)


def reject_shared_repository(module: AnsibleModule) -> None:
    """Fail the module if another cluster's primary is using a repository."""
    run = partial(query_repositories, module)
    try:
        heartbeat.require_no_other_primary(
            run, *(module.params[name] for name in ("stanza", "repositories", "addresses"))
        )
    except OperationError as error:
        module.fail_json(msg=f"{error}. The repository was not modified.")


def create_or_upgrade_stanza(module: AnsibleModule, stanza: Stanza) -> list[str]:
    """Create or upgrade the stanza and return the actions performed. Fails the module on error."""
    is_outdated = stanza.has_older_major_version(module.params["postgresql_version"])
    must_change = is_outdated or bool(stanza.uninitialized_repositories)
    code, out, err = run_with_lock_retry(module, "stanza-create", wait=must_change or module.params["new_cluster"])
    text = f"{out}\n{err}".strip()
    if not code:
        return ["create"] if stanza.uninitialized_repositories else []
    # A backup can hold the lock for hours, and has already verified that the stanza matches the cluster.
    if LOCK_ERROR in text and not must_change:
        return []
    if MISMATCH not in text:
        module.fail_json(msg=f"The stanza could not be created: {text}")
    if module.params["addresses"]:
        reject_shared_repository(module)
    if not (is_outdated or module.params["new_cluster"]):
        module.fail_json(
            msg=f"The repository contains backups of another cluster named {module.params['stanza']}. The repository was not modified. "
            "Restore the backups with restore_postgresql.yml, choose another cluster_name or repository path, or keep this cluster with "
            f"site.yml -e confirm_new_cluster={module.params['stanza']}. pgBackRest reported: {text}"
        )
    code, out, err = run_with_lock_retry(module, "stanza-upgrade")
    if code:
        module.fail_json(msg=f"The stanza could not be upgraded: {out.strip()} {err.strip()}")
    return ["upgrade"]


def main() -> None:
    """Run the module."""
    module = AnsibleModule(
        argument_spec={
            "stanza": {"type": "str", "required": True},
            "repositories": {"type": "list", "elements": "int", "required": True},
            "postgresql_version": {"type": "str", "required": True},
            "new_cluster": {"type": "bool", "default": False},
            "addresses": {"type": "list", "elements": "str"},
            "primary_only": {"type": "bool", "default": False},
            "port": {"type": "int", "default": 5432},
        },
        supports_check_mode=True,
    )
    wanted = set(module.params["repositories"])
    if module.check_mode and module.get_bin_path("pgbackrest") is None:
        module.exit_json(changed=True, actions=["create"], missing=sorted(wanted))
    if module.params["primary_only"] and is_replica(module):
        module.exit_json(changed=False, actions=[], missing=[])
    try:
        info = query_repositories(module, ["--log-level-console=off", "--output=json", "info"])
        before = parse_pgbackrest_info(info, module.params["stanza"])
    except OperationError as error:
        module.fail_json(msg=str(error))
    if before.repository_errors:
        faults = "; ".join(f"repository {number}: {text}" for number, text in sorted(before.repository_errors.items()))
        module.fail_json(
            msg=f"Cannot read {faults}. Check that the repository is reachable and that the passphrase is correct."
        )
    missing = sorted(wanted & set(before.uninitialized_repositories))
    actions = (["create"] if missing else []) if module.check_mode else create_or_upgrade_stanza(module, before)
    module.exit_json(
        changed=bool(actions),
        actions=actions,
        missing=missing,
        diff={
            "before": "".join(f"repository {number}: {before.name}\n" for number in sorted(wanted - set(missing))),
            "after": "".join(f"repository {number}: {before.name}\n" for number in sorted(wanted)),
        },
    )


if __name__ == "__main__":
    main()
