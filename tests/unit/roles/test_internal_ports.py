# SPDX-License-Identifier: Apache-2.0
"""Only a new cluster closes its internal ports by itself: on a standing one somebody unknown may need them."""

from __future__ import annotations

import re

import jinja2
import pytest
import yaml
from ansible.parsing.dataloader import DataLoader
from ansible.template import Templar, trust_as_template

from .role_files import ROOT

RULES, KERNEL = "/etc/holdfast/firewall.nft", "/etc/sysctl.d/60-holdfast.conf"
VARIABLES = {
    name: trust_as_template(value) if isinstance(value, str) else value
    for file in ("defaults", "vars")
    for name, value in yaml.safe_load((ROOT / f"roles/host/{file}/main.yml").read_text(encoding="utf-8")).items()
}
HOSTS = ["node1", "node2", "node3"]


FIREWALL = "rules of host_firewall"


def has_rules(found: dict[str, list[str]], **variables: object) -> bool:
    """Return whether the role writes rules.

    Parameters: found, files of the role that each host of the run has; FIREWALL stands for rules that close nothing without host_firewall.
    """
    counted = {RULES: f"{RULES}:1", FIREWALL: f"{RULES}:0", KERNEL: f"{KERNEL}:0"}
    hostvars = {
        host: {"__host_found": {"stdout_lines": [counted[path] for path in paths]}} for host, paths in found.items()
    }
    known = {
        **VARIABLES,
        "cluster_groups": {"all": [*HOSTS, "old"]},
        "groups": {"all": [*HOSTS, "old"], "standalone": ["old"]},
        "ansible_play_hosts_all": list(found),
        "hostvars": hostvars,
        **variables,
    }
    answer = Templar(loader=DataLoader(), variables=known).template(trust_as_template("{{ __host_has_rules }}"))
    assert isinstance(answer, bool)
    return answer


@pytest.mark.parametrize(
    ("found", "closed"),
    [
        pytest.param({host: [] for host in HOSTS}, True, id="bare hosts"),
        pytest.param({"node1": [RULES], "node2": [], "node3": []}, True, id="a first run that was killed"),
        pytest.param({host: [RULES, KERNEL] for host in HOSTS}, True, id="a later run"),
        pytest.param({host: [KERNEL] for host in HOSTS}, False, id="an upgrade"),
        pytest.param({host: [FIREWALL, KERNEL] for host in HOSTS}, False, id="host_firewall was true"),
        pytest.param({"node1": [KERNEL], "node2": [KERNEL], "node3": []}, False, id="an upgraded cluster that grows"),
        pytest.param({"node3": []}, False, id="an upgraded cluster that grows, with --limit"),
    ],
)
def test_only_a_new_cluster_closes_its_internal_ports(found: dict[str, list[str]], closed: bool) -> None:
    assert has_rules(found) is closed


@pytest.mark.parametrize(("asked", "closed"), [("closed", True), ("open", False)])
def test_whoever_asks_decides(asked: str, closed: bool) -> None:
    assert has_rules({host: [KERNEL] for host in HOSTS}, host_internal_ports=asked) is closed
    assert has_rules({host: [] for host in HOSTS}, host_internal_ports=asked) is closed


@pytest.mark.parametrize(
    ("firewall", "closes", "seen"),
    [(False, True, True), (True, True, True), (True, False, False)],
)
def test_rules_tell_a_later_run_whether_they_close_the_ports_by_themselves(
    firewall: bool, closes: bool, seen: bool
) -> None:
    template = (ROOT / "roles/host/templates/firewall.nft.j2").read_text(encoding="utf-8")
    lines = [line for line in template.splitlines() if "policy {{" in line]
    start = template.index("{% if host_firewall and __host_closes %}")
    lines.append(template[start : template.index("{% endif %}", start) + len("{% endif %}")])
    text = jinja2.Template("\n".join(lines)).render(host_firewall=firewall, __host_closes=closes)
    assert bool(re.search(VARIABLES["__host_closing"], text)) is seen
