# SPDX-License-Identifier: Apache-2.0
"""etcd_member retries a promotion until the learner has caught up."""

from __future__ import annotations

from unittest import mock

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.client import EtcdError
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.membership import (
    DesiredMember,
    MembershipChange,
)
from ansible_collections.holdfast.persistence.plugins.modules import etcd_member

pytestmark = pytest.mark.usefixtures("fake_clock")

LAGGING = EtcdError("db1", f"etcdserver: {etcd_member.NOT_CAUGHT_UP}")
ALREADY_VOTING = EtcdError("db1", "etcdserver: can only promote a learner member")


def promote(responses: object) -> int:
    """Promote a learner, and return the number of requests."""
    client = mock.Mock(send_request=mock.Mock(side_effect=responses))
    etcd_member.apply_membership_change(
        client, MembershipChange("promote", "7", ""), DesiredMember("db2", "https://db2:2380", "voting"), 60
    )
    return client.send_request.call_count


def test_promotion_is_retried_while_the_learner_lags() -> None:
    assert promote([LAGGING, LAGGING, {}]) == 3


def test_promotion_fails_if_the_learner_never_catches_up() -> None:
    with pytest.raises(EtcdError, match="in sync with leader"):
        promote(LAGGING)


def test_promotion_of_a_voter_succeeds() -> None:
    assert promote([ALREADY_VOTING]) == 1
