# SPDX-License-Identifier: Apache-2.0
"""The later runs of a rotation, and rotations while a host is down. test_interruptions.py covers the first run."""

from __future__ import annotations

import copy
import json

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from support.operation_simulator import KILL, Fault, Killed, create_simulation

PASSWORD_ROTATIONS = ["rotate_postgresql_passwords", "rotate_valkey_passwords"]


def interrupt_everywhere(hosts, **options):
    """Yield a copy of the hosts for each point at which a run can be killed."""
    complete = copy.deepcopy(hosts)
    complete.run(**options)
    for position in range(complete.position):
        interrupted = copy.deepcopy(hosts)
        with pytest.raises(Killed):
            interrupted.run(Fault(KILL, position), **options)
        interrupted.assert_safe(KILL)
        yield interrupted


def simulate_host_down(operation):
    hosts = create_simulation(operation)
    hosts.groups = {**hosts.groups, "__left_out": ["backup1"]}
    hosts.inventory = {**hosts.inventory, "cluster_hosts_down": ["backup1"]}
    return hosts


@pytest.mark.parametrize("operation", PASSWORD_ROTATIONS)
def test_interrupted_finish_resumes_and_leaves_only_new_passwords(operation):
    hosts = create_simulation(operation)
    hosts.run()
    for interrupted in interrupt_everywhere(hosts, rotate_passwords_finish=True):
        interrupted.run(rotate_passwords_finish=True)
        interrupted.assert_complete()
        assert set(interrupted.files.values()) == {"new"}
        assert all(accepted == {"new"} for accepted in getattr(interrupted, "accepted", {}).values())


@pytest.mark.parametrize("operation", PASSWORD_ROTATIONS)
def test_passwords_are_only_prepared_while_a_host_is_down(operation):
    hosts = simulate_host_down(operation)
    with pytest.raises(OperationError, match=r"Nothing was changed.*cluster_hosts_down \(backup1\)"):
        hosts.run(rotate_passwords_finish=True)
    assert hosts.calls == []
    hosts.run()
    hosts.assert_safe("")
    assert {name.endswith(".next") for name, password in hosts.files.items() if password == "new"} == {True}
    assert "when backup1 is back online" in hosts.messages[-1]


@pytest.mark.parametrize("operation", PASSWORD_ROTATIONS)
def test_steps_contain_references_instead_of_passwords(operation):
    hosts = create_simulation(operation)
    hosts.run()
    calls = [[step.variables, task and task.arguments] for _stage, step, _host, task in hosts.calls]
    assert '"secret-' not in json.dumps(calls)


def test_no_step_of_a_ca_rotation_can_follow_an_interrupted_one():
    hosts = create_simulation("rotate_certificates")
    for step, following in (("begin", "switch"), ("switch", "finish"), ("finish", "switch")):
        for interrupted in interrupt_everywhere(hosts, rotate_certificates_ca=step):
            if interrupted.issued == step:
                with pytest.raises(OperationError):
                    interrupted.run(rotate_certificates_ca=following)
                assert "has not been verified on every host" in interrupted.messages[-1]
        hosts.run(rotate_certificates_ca=step)
        hosts.assert_complete()


def test_ca_is_not_replaced_while_a_host_is_down():
    hosts = simulate_host_down("rotate_certificates")
    with pytest.raises(OperationError, match=r"Nothing was changed.*cluster_hosts_down \(backup1\)"):
        hosts.run()
    assert hosts.calls == []
    hosts.run(rotate_certificates_ca="")
    assert (hosts.state.step, hosts.state.is_verified) == ("leaves", False)


def test_own_ca_is_not_replaced():
    hosts = create_simulation("rotate_certificates")
    hosts.inventory = {"tls_provider": "own"}
    with pytest.raises(OperationError, match="tls_provider is 'own'"):
        hosts.run()
    assert hosts.calls == []
