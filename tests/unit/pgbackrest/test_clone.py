# SPDX-License-Identifier: Apache-2.0
"""The system identifier of a clone, and what an interrupted clone repeats."""

from __future__ import annotations

from unittest import mock

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest import clone, restore_host, restore_state
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.restore_postgresql.planner import (
    plan_restore,
)
from hypothesis import given, settings
from hypothesis import strategies as st

# Written by PostgreSQL 17 on x86-64.
IDENTIFIER = 7724752228808124590
CONTROL = bytes.fromhex(
    "aee8038039d5336ba40600008979100c05000000000000004dd5336b00000000280000080000000028000008000000000300"
    "000003000000010000000100000022030000000000000a6000000100000000000000da020000010000000100000001000000"
    "000000004dd5336b0000000000000000000000000000000000000000e8030000000000002800000800000000030000000000"
    "00000000000000000000000000000000000000000000000000000000000064000000080000000a0000000000000040000000"
    "00000000080000000000000087d63241002000000000020000200000000000014000000020000000cc070000000800000100"
    "00000100000092cabf6fa13792bc66bcdd4cf44be5b7e569e675d745a8f99487b498576976d661e9e9c900000000"
).ljust(8192, b"\0")


def request(query):
    return {
        "type": "latest",
        "target": "",
        **clone.CloneOptions("orders", [{"database": "d", "query": query}], "").restore_request_fields,
    }


@settings(max_examples=20, deadline=None)
@given(st.integers(1, 2**64 - 1))
def test_only_the_identifier_and_the_checksum_change(identifier):
    changed = clone.replace_system_identifier(CONTROL, identifier)
    assert int.from_bytes(changed[:8], "little") == identifier
    assert clone.replace_system_identifier(changed, IDENTIFIER) == CONTROL


def test_control_file_with_a_wrong_checksum_gets_no_valid_one():
    with pytest.raises(OperationError, match="an invalid checksum"):
        clone.replace_system_identifier(bytes(8) + CONTROL[8:], 1)


def test_verified_clone_is_restored_again_for_other_sql():
    hosts = [
        restore_state.MemberFacts(
            "a",
            restore_state.RestoreState(
                1, "one", "a", restore_state.VERIFIED, request=request("SELECT"), plan={"backup": "first"}
            ),
        )
    ]
    assert plan_restore(hosts, request("SELECT")).state.plan
    assert not plan_restore(hosts, request("TRUNCATE customers")).state.plan


def test_interrupted_masking_starts_from_the_backup():
    state = restore_state.RestoreState(
        1, "one", "a", restore_state.RESTORED, request=request("SELECT"), plan={"backup": "first"}
    )
    machine = mock.Mock(**{"load_state.return_value": state, "recover_and_verify.side_effect": SystemExit})
    with pytest.raises(SystemExit):
        restore_host.run_step_and_record_phase("verify", machine, state)
    assert machine.save_state.call_args.args[0].phase == restore_state.RESTORING
    assert not plan_restore(
        [restore_state.MemberFacts("a", machine.save_state.call_args.args[0])], state.request
    ).state.plan
