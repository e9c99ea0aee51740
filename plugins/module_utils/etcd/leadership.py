# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Transfer etcd leadership without waiting for an election."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from ..errors import OperationError
from .client import EtcdClient, EtcdError


def transfer_leadership(
    connect: Callable[[str], EtcdClient], own: str, candidates: Iterable[str], check_mode: bool = False
) -> str:
    """If the member `own` is the leader, transfer the leadership to the first available voter and return it, otherwise return "".

    connect returns an authenticated client for one member. Raises EtcdError, and OperationError if no other member can be the leader.
    """
    member = connect(own)
    status = member.send_request("/v3/maintenance/status")
    if status["leader"] != status["header"]["member_id"]:
        return ""
    reasons = []
    for endpoint in candidates:
        try:
            candidate = connect(endpoint).send_request("/v3/maintenance/status")
        except EtcdError as error:
            reasons.append(str(error))
            continue
        if candidate.get("isLearner"):
            reasons.append(f"{endpoint} is a learner")
        # The leader itself may be listed under another address.
        elif candidate["header"]["member_id"] != status["leader"]:
            if not check_mode:
                member.send_request(
                    "/v3/maintenance/transfer-leadership", {"targetID": candidate["header"]["member_id"]}
                )
            return endpoint
    raise OperationError("Cannot transfer etcd leadership: " + ("; ".join(reasons) or "there are no other members"))
