# SPDX-License-Identifier: Apache-2.0
"""Every command in a document could be typed: its playbook exists and knows the variables and tags, and the values are allowed."""

from __future__ import annotations

from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.action._playbook_spec import find_type_errors
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model import role_specs
from ansible_collections.holdfast.persistence.plugins.plugin_utils.playbook_spec import names, specification, values
from support import documented_commands
from support.yaml_files import read_yaml

ROOT = Path(__file__).resolve().parents[3]
SPECS = {
    path.stem: specification.parse_spec(path.stem, read_yaml(path)) for path in (ROOT / "playbooks/specs").glob("*.yml")
}
ROLES = {
    path.parts[-3]: list(read_yaml(path)["argument_specs"]["main"].get("options") or {})
    for path in (ROOT / "roles").glob("*/meta/argument_specs.yml")
}
COMMANDS = documented_commands.list_commands()


def test_documentation_contains_commands() -> None:
    assert len(COMMANDS) > 40
    shown = {command.playbook for command in COMMANDS}
    assert shown >= SPECS.keys() - {"demote_cluster", "promote_cluster"}


@pytest.mark.parametrize("command", COMMANDS, ids=lambda command: f"{command.place} {command.playbook}")
def test_documented_command_is_valid(command: documented_commands.Command) -> None:
    assert command.playbook in SPECS
    ran = (command.playbook,)
    assert list(names.check_variable_names(list(command.variables), ran, SPECS, ROLES, ())) == []
    assert list(names.check_tag_names(command.tags, ran, SPECS)) == []
    options = specification.collect_playbook_options(command.playbook, SPECS)
    for name in command.variables.keys() & options.keys():
        values.parse_option(name, documented_commands.to_lab_value(command.variables[name]), options[name])
    assert list(find_type_errors(command.variables, role_specs.load_options_by_role())) == []
    specification.select_spec_for_options(command.playbook, SPECS, command.variables)


def test_commands_are_parsed_with_shell_rules(tmp_path, monkeypatch) -> None:
    text = (
        "$ ansible-playbook -i mine playbooks/site.yml --check --tags etcd,patroni -e a=1 \\\n"
        '    -e \'{"b": ["two words"]}\' -e \'c="x y"\'  # a remark\n'
        "See `update.yml --tags valkey`, or `ansible-playbook holdfast.persistence.status | less`.\n"
    )
    (tmp_path / "page.md").write_text(text)
    monkeypatch.setattr(documented_commands, "ROOT", tmp_path)
    (tmp_path / "playbooks").mkdir()
    (tmp_path / "playbooks/update.yml").write_text("")
    monkeypatch.setattr(documented_commands, "list_documents", lambda: [tmp_path / "page.md"])
    one, other, third = documented_commands.list_commands()
    assert (one.place, one.playbook, one.tags) == ("page.md:1", "site", ("etcd", "patroni"))
    assert one.variables == {"a": "1", "b": ["two words"], "c": "x y"}
    assert "-i" not in one.options and "--check" in one.options
    assert {(other.playbook, other.tags), (third.playbook, third.tags)} == {("update", ("valkey",)), ("status", ())}
