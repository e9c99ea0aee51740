# SPDX-License-Identifier: Apache-2.0
"""Which responses of a primary's host make a voter abstain."""

from __future__ import annotations

import socket

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.fast_failover import local_member


@pytest.mark.parametrize(
    ("first", "later", "responds"),
    [
        (ConnectionRefusedError, TimeoutError, False),
        (ConnectionResetError, OSError, False),
        (TimeoutError, ConnectionRefusedError, True),
        (ConnectionRefusedError, ConnectionRefusedError, True),
    ],
)
@pytest.mark.usefixtures("fake_clock")
def test_refusal_counts_only_if_it_lasts(
    monkeypatch: pytest.MonkeyPatch, first: type[OSError], later: type[OSError], responds: bool
) -> None:
    errors = [first]

    def connect(*_arguments: object) -> None:
        raise (errors.pop() if errors else later)()

    monkeypatch.setattr(socket, "create_connection", connect)
    assert local_member.probe_server("192.0.2.1", 5432, 2.5) == responds
