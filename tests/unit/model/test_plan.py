# SPDX-License-Identifier: Apache-2.0
"""What roles and playbooks can rely on in a host's plan."""

from __future__ import annotations

import json
import re
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model import role_specs
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.facts import HostFacts
from hypothesis import given, settings
from hypothesis import strategies as st
from support import plans
from support.plans import HOSTS, ROOT, plan

SECRET = "secret-canary"
EVERYTHING = dict.fromkeys(("etcd", "postgresql", "balancer", "valkey", "backup", "monitoring"), HOSTS[:2])
WITH_SECRETS: dict[str, Any] = {
    "patroni_users": [{"name": "orders", "password": SECRET}],
    "valkey_users": [{"name": "orders", "password": SECRET}],
    "valkey_previous_passwords": {"orders": [SECRET]},
    "etcd_previous_root_passwords": [SECRET],
    "etcd_extra_environment": {"TOKEN": SECRET},
    "patroni_fencing_command": ["/usr/bin/power", SECRET],
    "pgbackrest_options": {"repo1-s3-token": SECRET},
    "pgbackrest_repositories": [
        {
            "name": "s3",
            "type": "s3",
            "key": SECRET,
            "key_secret": SECRET,
            "passphrase": SECRET,
            "options": {"a": SECRET},
        }
    ],
    "backup_offsite": [{"name": "away", "type": "s3", "crypt_password": SECRET}],
    "monitoring_smtp": {"host": "mail:25", "from": "a@example.net", "password": SECRET},
    "monitoring_webhooks": [f"https://example.net/{SECRET}"],
    "monitoring_watchdog_url": f"https://example.net/{SECRET}",
}
SOURCES = sorted(
    path
    for pattern in ("roles/*/tasks/*.yml", "roles/*/templates/*", "roles/*/vars/*.yml", "playbooks/**/*.yml")
    for path in ROOT.glob(pattern)
)


def test_plan_is_plain_data_without_secrets() -> None:
    assert "secret-" not in json.dumps(plan(groups=EVERYTHING, **WITH_SECRETS))


def test_every_part_of_the_plan_that_a_file_reads_exists() -> None:
    """Ansible reports a missing key only when the task runs, which some do only in an emergency."""
    complete = plan(groups=EVERYTHING, patroni_standby_cluster={"host": "192.0.2.9"}, **WITH_SECRETS)
    complete["host"]["valkey_source"] = plan(facts={"db1": HostFacts("bookworm")})["host"]["valkey_source"]
    complete["valkey"] |= plan(groups=EVERYTHING, valkey_mode="replication")["valkey"]
    missing = set()
    for path in SOURCES:
        # A path that has a default, or is only tested, may be missing.
        pattern = r"cluster_plan((?:\.\w+)+)\b(?![.(]| \| default| is (?:not )?defined)"
        for keys in re.findall(pattern, path.read_text(encoding="utf-8")):
            value = complete
            for key in keys[1:].split("."):
                # Jinja prefers a method of dict to a key of the same name.
                if not isinstance(value, dict) or key not in value or hasattr(dict, key):
                    missing.add(f"{path.relative_to(ROOT)}: cluster_plan{keys}")
                    break
                value = value[key]
    assert sorted(missing) == []


@pytest.mark.parametrize("role", sorted(role_specs.load_options_by_role().keys() - {"cluster", "preflight"}))
def test_role_reads_only_the_plan_and_its_own_variables(role: str) -> None:
    """Only the model evaluates inventory variables, and private variables stay in their role."""
    others = "|".join(role_specs.load_options_by_role().keys() - {role})
    inventory = "|".join(name for options in role_specs.load_options_by_role().values() for name in options)
    expressions = [
        re.sub(r"'[^']*'", "", text)
        for path in SOURCES
        if path.is_relative_to(ROOT / "roles" / role)
        for text in re.findall(r"{[{%](.*?)[%}]}", path.read_text(encoding="utf-8"), re.DOTALL)
    ]
    assert expressions
    assert re.findall(rf"(?<![\w.])(?:__(?:{others})_\w+|{inventory})\b(?!=)", "\n".join(expressions)) == []


def test_plan_without_facts_has_what_operations_need_to_connect() -> None:
    found = plan(facts={})
    assert "platform" not in found
    assert found["patroni"]["urls"] == ["https://192.0.2.1:8008", "https://192.0.2.2:8008"]
    assert found["etcd"]["connection"]["endpoints"] == ["https://192.0.2.1:2379", "https://192.0.2.2:2379"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"patroni_synchronous_mode": "sometimes"}, "patroni_synchronous_mode is 'sometimes'. Choose from"),
        ({"facts": {"db1": HostFacts("sid")}}, "OS release 'sid' is not supported"),
        ({"cluster_applications": [{"name": "idle"}]}, "application idle does not define 'databases'"),
        ({"__options": {"rotate_passwords_users": ["ordres"]}}, "Unknown user ordres in rotate_passwords_users"),
    ],
)
def test_bad_input_is_rejected_by_name(arguments: dict[str, Any], message: str) -> None:
    with pytest.raises(OperationError, match=message):
        plan(**arguments)


@settings(max_examples=10)
@given(st.permutations(HOSTS[:4]))
def test_firewall_and_packages_do_not_depend_on_the_order_of_hosts(order: list[str]) -> None:
    groups = {name: [host for host in order if host in members] for name, members in plans.GROUPS.items()}
    groups |= {"application": ["shop1"], "standalone": ["old1"]}
    assert plan(groups=groups, host_firewall=True)["host"] == plan(host_firewall=True)["host"]


def test_firewall_admits_each_source_only_to_its_ports() -> None:
    host = plan(
        groups={**plans.GROUPS, "monitoring": ["db1"]},
        cluster_vip="192.0.2.100",
        host_firewall=True,
        host_firewall_clients=["198.51.100.1"],
        host_firewall_management=["198.51.100.2"],
        host_firewall_open=[{"port": 8008, "networks": ["198.51.100.3"]}],
        monitoring_scrapers=["198.51.100.4"],
    )["host"]
    rules = [*host["accepted"], *host["accepted_by_firewall"]]

    def ports(source: str) -> set[int]:
        found = re.findall(r"saddr \{ (.*) \} tcp dport \{ (.*) \}", "\n".join(rules))
        return {int(port) for sources, listed in found if source in sources.split(", ") for port in listed.split(", ")}

    clients = {5000, 5001, 5002, 5008, 6432, 7001, 7002}
    assert all(rule.startswith("ip saddr ") for rule in rules)
    assert ports("198.51.100.1") == clients
    assert ports("198.51.100.2") == {22, 9090, 9093}
    assert ports("198.51.100.3") == {8008}
    assert ports("198.51.100.4") == {2379, 7000, 8008, 9100, 9187, 27001, 27002}
    assert ports(plans.ADDRESSES["shop1"]) == clients | {5432, 7000}
    assert [rule for rule in rules if "vrrp" in rule] == ["ip saddr { 192.0.2.1, 192.0.2.2 } meta l4proto vrrp accept"]
    [heartbeats] = [rule for rule in rules if "udp" in rule]
    assert heartbeats.endswith(" udp dport { 8008 } accept")
    assert plans.ADDRESSES["db1"] in heartbeats and plans.ADDRESSES["shop1"] not in heartbeats
    assert host["dropped"] == [
        "tcp dport { 2379, 2380, 8008, 8432, 15432, 17001, 17002 } drop",
        "udp dport { 8008 } drop",
        "meta l4proto vrrp drop",
    ]


def test_pg_hba_admits_each_user_only_from_its_networks() -> None:
    rules = plan(
        groups={**plans.GROUPS, "postgresql": ["db1"], "balancer": ["db2"]},
        patroni_application_networks=["198.51.100.0/24"],
        patroni_replication_networks=["203.0.113.0/24"],
    )["patroni"]["hba_rules"]
    named, trusted = "scram-sha-256 clientcert=verify-full", "scram-sha-256 clientcert=verify-ca"
    # The order matters, because the first matching line decides.
    assert [rule for rule in rules if not rule.startswith("local ")] == [
        f"hostssl replication replicator 127.0.0.1/32 {named}",
        f"hostssl replication replicator ::1/128 {named}",
        f"hostssl replication replicator 192.0.2.1/32 {named}",
        f"hostssl postgres rewinder 192.0.2.1/32 {named}",
        f"hostssl replication replicator 203.0.113.0/24 {trusted}",
        f"hostssl postgres rewinder 203.0.113.0/24 {trusted}",
        f"hostssl all dumper 192.0.2.4/32 {named}",
        f"hostssl all restorer 192.0.2.4/32 {trusted}",
        f"hostssl all holdfast_limited 192.0.2.4/32 {trusted}",
        "host all postgres,replicator,rewinder,dumper,restorer,holdfast_limited all reject",
        "host replication all all reject",
        "hostnossl template0 holdfast_probe 192.0.2.2/32 scram-sha-256",
        f"hostssl all all 192.0.2.2/32 {trusted}",
        f"hostssl all all 198.51.100.0/24 {trusted}",
    ]


def test_valkey_announces_a_name_in_its_certificate() -> None:
    (certificate,) = (one for one in plan()["tls"]["certificates"] if one["service"] == "valkey")
    announced = re.findall(r"^cluster-announce-(?:ip|hostname) (.+)$", plans.render("valkey/valkey.conf"), re.MULTILINE)
    assert announced
    assert set(announced) <= set(certificate["names"])


@pytest.mark.parametrize("given_value", [{}, {"passphrase": "", "crypt_password": ""}])
def test_empty_passphrase_is_generated(given_value: dict[str, str]) -> None:
    repository = {"name": "x", "type": "host", **{key: "" for key in given_value if key == "passphrase"}}
    target = {"name": "x", "type": "s3", **{key: "" for key in given_value if key == "crypt_password"}}
    found = plan("backup1", pgbackrest_repositories=[repository], backup_offsite=[target])
    assert found["pgbackrest"]["repositories"][0]["passphrase"]["name"] == "pgbackrest_x"
    assert found["backup"]["programs"][0]["settings"]["offsite"][0]["crypt_password"]["name"] == "offsite_x"


def test_unencrypted_target_uses_its_secret_for_digests() -> None:
    found = plan("backup1", backup_offsite=[{"name": "x", "type": "s3", "encrypt": False}])
    (target,) = found["backup"]["programs"][0]["settings"]["offsite"]
    assert (target["digest_key"]["name"], "crypt_password" in target) == ("offsite_x", False)


def test_valkey_nodes_keep_their_slots_and_state() -> None:
    instance = {"port": 7001, "slots": "0-9", "state": "absent", "maxmemory": "1gb"}
    node, _other = plan(valkey_instances=[instance], cluster_zone="a")["valkey"]["nodes"]
    assert node == {
        "address": "192.0.2.1",
        "port": 7001,
        "host": "db1",
        "zone": "a",
        "weight": 1,
        "slots": "0-9",
        "state": "absent",
    }


@pytest.mark.parametrize(("members", "ports"), [(["db1"], [5432, 8008]), (["db1", "db2", "shop1"], [5432, 8008, 2379])])
def test_voter_blocks_the_primarys_etcd_member_only_if_others_have_a_quorum(
    members: list[str], ports: list[int]
) -> None:
    programs = plan(groups={**plans.GROUPS, "etcd": members})["patroni"]["programs"]
    assert [one["settings"]["blocked_ports"] for one in programs if one["name"] == "patroni-fencing"] == [ports]
