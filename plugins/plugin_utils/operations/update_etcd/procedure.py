# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The order of the steps of update.yml for etcd. No I/O."""

from __future__ import annotations

from ....module_utils.errors import OperationError
from ..framework import Context, OperatorMessage, Procedure, StepError
from . import steps


def run(context: Context) -> Procedure:
    """The leader comes last, so that the update causes only one election."""
    status = yield steps.inspect_packages(context.hosts)
    (etcd,) = (yield steps.find_leader(context.hosts[:1])).values()
    outdated = (name for name in context.hosts if status[name]["reasons"])
    if order := sorted(outdated, key=lambda name: name == etcd["cluster"]["leader"]):
        yield OperatorMessage(
            "\n".join(f"{name}: {', '.join(status[name]['reasons'])}" for name in order), announces_change=True
        )
    for name in () if context.check_mode else order:
        try:
            yield steps.verify_cluster_health([name])
            if (yield steps.upgrade_packages([name], status[name]["newer"]))[name]["outdated"]:
                yield steps.restart_member([name])
            yield steps.wait_until_healthy([name])
        except StepError as error:
            raise OperationError(
                f"The update failed on etcd member {name} because {error.reason}",
                "The remaining members were not changed. Repair this member (see journalctl -u etcd), then rerun update.yml to resume",
            ) from None
