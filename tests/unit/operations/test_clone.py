# SPDX-License-Identifier: Apache-2.0
"""Which requests clone.yml rejects, and that it reveals no secret."""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest.restore_state import RestoreState
from ansible_collections.holdfast.persistence.plugins.plugin_utils.playbook_spec import values
from support import ROOT
from support.simulations.clone import SOURCE, Hosts
from support.yaml_files import read_yaml

OPTIONS = read_yaml(ROOT / "playbooks/specs/clone.yml")["argument_specs"]["main"]["options"]
OWN_REPOSITORY = {"name": "own", "type": "disk", "path": "/own"}


def run_clone(hosts, source=None, protected=(), **options):
    hosts.protected, hosts.inventory = protected, {**hosts.inventory, "pgbackrest_repositories": [OWN_REPOSITORY]}
    hosts.run(
        clone_source=values.convert_option("clone_source", SOURCE | (source or {}), OPTIONS["clone_source"]), **options
    )
    assert "hidden" not in str([hosts.messages, hosts.stage_variables, [member.state for member in hosts.members]])


@pytest.mark.parametrize(("phase", "is_new"), [("done", True), ("restoring", False)])
def test_backups_of_empty_hosts_are_protected_unless_a_clone_is_in_progress(phase, is_new):
    hosts = Hosts()
    hosts.lose_data()
    hosts.members[0].state = RestoreState(1, "earlier", "a", phase, request={"source": "orders"})
    run_clone(hosts, check_mode=True)
    assert hosts.stage_variables["is_new"] is is_new


def test_archiving_is_not_verified_before_the_inventory_settings_are_applied():
    """A clone that had no repository before this refresh still has its previous archive_command."""
    hosts = Hosts()
    run_clone(hosts)
    (step, *_others) = (step for _stage, step, _host, _task in hosts.calls if step.name == "Start archiving WAL")
    assert step.variables["roles"] == [{"name": "pgbackrest", "tasks_from": "create_stanza.yml"}]


def test_unencrypted_source_needs_no_passphrase():
    hosts = Hosts()
    run_clone(hosts, {"encrypt": False, "passphrase": ""})
    assert hosts.messages[-1]["postgresql"] == "orders as of LSN 0/1"


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"source": {"cluster_name": "lab"}}, "same name as its source"),
        ({"source": {"passphrase": ""}}, "is missing passphrase."),
        ({"source": {"type": "s3"}}, "is missing bucket, endpoint, region, key, key_secret."),
        ({"source": {"type": "azure", "key_type": "auto"}}, "is missing account, container."),
        ({"source": {"path": "/own/"}}, "Repository own has the same location as the source"),
        ({"protected": ["a"]}, "another cluster's data on a"),
        ({"confirm_restore": "orders"}, "confirm_restore=lab"),
        ({"confirm_new_cluster": "lab"}, "would delete"),
    ],
)
def test_invalid_request_is_rejected_before_any_change(arguments, message):
    hosts = Hosts()
    with pytest.raises(OperationError, match="No host was changed") as caught:
        run_clone(hosts, **arguments)
    assert message in str(caught.value)
    assert "hidden" not in str(caught.value)
    assert all(name.startswith("Inspect") for name, _hosts in hosts.list_steps())


@pytest.mark.parametrize("value", [str(SOURCE), SOURCE | {"type": "host"}, SOURCE | {"password": "hidden"}])
def test_malformed_source_is_rejected_without_showing_secrets(value):
    with pytest.raises(OperationError, match="clone_source") as caught:
        values.convert_option("clone_source", value, OPTIONS["clone_source"])
    assert "hidden" not in str(caught.value)
