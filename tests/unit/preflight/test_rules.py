# SPDX-License-Identifier: Apache-2.0
"""Test each preflight rule with one violation and a similar valid configuration."""

from __future__ import annotations

import pytest
from ansible.template import trust_as_template
from ansible_collections.holdfast.persistence.plugins.action._preflight import find_unwritable_path
from ansible_collections.holdfast.persistence.plugins.module_utils.host.apt.availability import UnavailablePackage
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model import role_specs
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.facts import (
    Filesystem,
    InterfaceAddress,
    ListeningPort,
    PostgresqlDataDir,
    ServiceDataDir,
    UnreachablePort,
)
from ansible_collections.holdfast.persistence.plugins.plugin_utils.preflight import validation
from ansible_collections.holdfast.persistence.plugins.plugin_utils.preflight.rule import Problem

THREE = ("node1", "node2", "node3")


def test_valid_inventory_passes(sample):
    verdict = sample.verdict()
    assert (verdict.problems, verdict.warnings) == ((), ())


class TestGroups:
    @pytest.mark.parametrize("members", [(), ("node1", "node2"), ("node1", "node2", "node3", "node4")])
    def test_even_or_no_etcd_is_rejected(self, sample, members):
        broken = sample.groups(all=(*THREE, "node4"), etcd=members, postgresql=(*THREE, "node4"))
        assert broken.only("etcd_members").found == f"{len(members)} members"

    def test_one_etcd_member_can_be_accepted_without_accepting_an_even_number(self, sample):
        single = sample.groups(etcd=("node1",))
        assert single.rules() == ["etcd_single"]
        assert single.rules("etcd_single") == []
        assert sample.groups(etcd=("node1", "node2")).rules("etcd_single") == ["etcd_members"]

    def test_valkey_alone_needs_no_etcd(self, sample):
        assert sample.groups(etcd=(), postgresql=(), balancer=()).rules() == []

    @pytest.mark.parametrize(
        ("name", "meant"),
        [
            ("postgres", "postgresql"),
            ("haproxy", "balancer"),
            ("redis", "valkey"),
            ("ectd", "etcd"),
            ("balancers", "balancer"),
        ],
    )
    def test_misspelled_group_is_rejected_with_a_suggestion(self, sample, name, meant):
        problem = sample.groups(**{meant: (), name: THREE}).only("unknown_group")
        assert problem.subject == f"group {name}"
        assert meant in problem.remedy

    def test_parent_child_and_rack_groups_are_accepted(self, sample):
        views = {
            "all_db": THREE,
            "postgresql_dc1": ("node1",),
            "postgres": THREE,
            "rack_a": ("node1", "node2"),
            "empty": (),
        }
        assert sample.groups(**views).rules() == []

    def test_group_with_unmanaged_hosts_is_rejected_unless_listed(self, sample):
        with_unmanaged = sample.groups(all=(*THREE, "web1"), webservers=("web1", "node1"))
        assert "web1" in with_unmanaged.only("unknown_group").found
        assert with_unmanaged.variables(preflight_extra_groups=["webservers"]).rules() == []

    def test_ungrouped_host_causes_a_warning(self, sample):
        verdict = sample.groups(all=(*THREE, "spare"), ungrouped=("spare",)).verdict()
        assert verdict.problems == ()
        assert [(item.rule, item.hosts) for item in verdict.warnings] == [("host_without_role", ("spare",))]

    def test_empty_inventory_is_rejected(self, sample):
        assert sample.groups(etcd=(), postgresql=(), balancer=(), valkey=()).rules() == ["empty_inventory"]

    def test_balancers_need_postgresql(self, sample):
        assert sample.groups(postgresql=()).rules() == ["group_dependency"]

    def test_single_postgresql_is_a_warning(self, sample):
        verdict = sample.groups(postgresql=("node1",)).verdict()
        assert ([item.rule for item in verdict.warnings], verdict.problems) == (["postgresql_single"], ())


class TestNetwork:
    def test_duplicate_addresses(self, sample):
        problem = sample.variables("node2", cluster_address="192.0.2.11").probe(interfaces=()).only("address_duplicate")
        assert problem.hosts == ("node1", "node2")
        assert "192.0.2.11" in problem.found

    def test_addresses_are_compared_as_addresses(self, sample):
        broken = sample.variables("node1", cluster_address="2001:db8::1").variables(
            "node2", cluster_address="2001:DB8:0::1"
        )
        assert "address_duplicate" in broken.probe(interfaces=()).rules()

    @pytest.mark.parametrize("address", ["db1.example.org", "192.0.2.300", "192.0.2.11/24"])
    def test_address_must_be_an_ip_address(self, sample, address):
        assert sample.variables("node1", cluster_address=address).only("address_not_ip").hosts == ("node1",)

    def test_loopback_address(self, sample):
        assert sample.variables("node1", cluster_address="127.0.0.1").rules() == ["address_loopback"]

    def test_address_that_the_host_does_not_have(self, sample):
        problem = sample.variables("node1", cluster_address="192.0.2.99").only("address_not_on_host")
        assert "192.0.2.11" in problem.found

    @pytest.mark.parametrize(
        ("vip", "rule"),
        [
            ("192.0.2.300", "vip_not_ip"),
            ("192.0.2.12", "vip_is_host"),
            ("198.51.100.9", "vip_network"),
            ("192.0.2.255", "vip_network"),
            ("192.0.2.0", "vip_network"),
        ],
    )
    def test_invalid_virtual_ip(self, sample, vip, rule):
        assert sample.variables(cluster_vip=vip).only(rule).subject == "cluster_vip"

    def test_valid_virtual_ip(self, sample):
        assert sample.variables(cluster_vip="192.0.2.100").rules() == []

    def test_interface_prefix_defines_the_vip_network(self, sample):
        small = sample.variables(cluster_vip="192.0.2.100")
        for number, host in enumerate(THREE, start=11):
            small = small.probe(host, interfaces=(InterfaceAddress("eth0", f"192.0.2.{number}", 26),))
        assert "outside 192.0.2.0/26" in small.only("vip_network").found

    def test_declared_prefix_applies_without_a_probe(self, sample):
        broken = sample.variables(cluster_vip="192.0.2.100", cluster_vip_prefix=26)
        for host in THREE:
            broken = broken.unprobed(host)
        assert broken.rules() == ["vip_network"]

    def test_virtual_ip_without_balancers(self, sample):
        assert sample.groups(balancer=()).variables(cluster_vip="192.0.2.100").rules() == ["vip_without_balancer"]

    def test_new_balancer_needs_the_other_balancers_in_the_run(self, sample):
        limited = sample.unprobed("node3").probe("node1", listeners=(ListeningPort(5000, "0.0.0.0", "haproxy", ""),))
        assert "vip_peers" not in limited.rules()
        limited = limited.variables(cluster_vip="192.0.2.100")
        problem = limited.only("vip_peers")
        assert problem.hosts == ("node2",)
        assert "node3" in problem.remedy
        assert "vip_peers" not in limited.variables(cluster_hosts_down=["node3"]).rules()

    def test_vip_may_be_held_only_by_a_balancer(self, sample):
        seen = sample.variables(cluster_vip="192.0.2.100").probe("node1", claims={"vip": ["02:00:00:00:00:02"]})
        assert "02:00:00:00:00:02" in seen.only("vip_in_use").found
        assert seen.probe("node2", claims={"own": ["02:00:00:00:00:02"]}).rules() == []

    def test_floating_ip_that_accepts_connections_before_the_first_deployment(self, sample):
        seen = sample.variables(cluster_vip="192.0.2.100").probe("node1", claims={"vip_accepts": True})
        assert seen.rules() == ["vip_in_use"]
        assert seen.probe("node2", claims={"keepalived": "managed"}).rules() == []
        assert "vip_in_use" not in seen.unprobed("node2").rules()

    def test_keepalived_of_another_service(self, sample):
        seen = sample.probe("node1", claims={"keepalived": "foreign"})
        assert seen.rules() == []
        assert seen.variables(cluster_vip="192.0.2.100").rules() == ["vip_keepalived"]

    def test_service_that_is_configured_for_something_else(self, sample):
        assert sample.probe("node1", claims={"foreign": ["prometheus/prometheus.yml"]}).rules() == []
        problem = sample.probe("node1", claims={"foreign": ["haproxy/haproxy.cfg"]}).only("service_in_use")
        assert problem.subject == "/etc/haproxy/haproxy.cfg"

    def test_address_in_use_or_unchecked(self, sample):
        assert sample.probe("node1", claims={"address": ["02:00:00:00:00:09"]}).rules() == ["address_in_use"]
        assert sample.probe("node1", claims={"error": "Operation not permitted"}).only("address_unchecked").warning

    def test_two_instances_on_one_port(self, sample):
        problem = sample.variables(valkey_instances=[{"port": 7001}, {"port": 7001}]).only("port_clash")
        assert problem.found == "Valkey instance 7001 declared 2 times"
        assert problem.hosts == THREE

    @pytest.mark.parametrize(
        ("ports", "clash"),
        [((7001, 17001), 17001), ((7000, 7001), 7000), ((8008, 7001), 8008), ((2379, 7001), 2379)],
    )
    def test_instance_on_the_port_of_another_service(self, sample, ports, clash):
        problem = sample.variables(valkey_instances=[{"port": port} for port in ports]).only("port_clash")
        assert problem.subject == f"port {clash}"

    def test_same_port_is_accepted_on_different_hosts(self, sample):
        apart = sample.groups(all=(*THREE, "c1", "c2", "c3"), valkey=("c1", "c2", "c3")).variables(
            valkey_instances=[{"port": 7000}, {"port": 7001}]
        )
        assert apart.rules() == []

    @pytest.mark.parametrize("port", [80, 55536, 65535])
    def test_port_that_valkey_cannot_use(self, sample, port):
        broken = sample.variables(valkey_instances=[{"port": 7001}, {"port": port}])
        assert str(port) in broken.only("port_range").found

    def test_port_in_use_by_another_process(self, sample):
        taken = sample.probe("node2", listeners=(ListeningPort(7001, "0.0.0.0", "redis-server", "/"),))
        problem = taken.only("port_taken")
        assert (problem.hosts, problem.subject) == (("node2",), "port 7001")
        assert "redis-server" in problem.found

    def test_managed_services_may_already_listen(self, sample):
        ours = tuple(
            ListeningPort(port, "0.0.0.0", process, "/")
            for port, process in [
                (2379, "etcd"),
                (8008, "patroni"),
                (6432, "pgbouncer"),
                (5000, "haproxy"),
                (17001, "valkey-server"),
            ]
        )
        assert sample.probe(listeners=ours).rules() == []

    def test_foreign_postgresql_on_our_port(self, sample):
        directory = "/var/lib/postgresql/17/main"
        taken = sample.probe("node1", listeners=(ListeningPort(5432, "::", "postgres", directory),))
        assert directory in taken.only("port_taken").found
        ours = sample.probe(
            "node1",
            listeners=(ListeningPort(5432, "::", "postgres", "/var/lib/postgresql/17/orders"),),
            patroni_real_dir="/var/lib/postgresql/17/orders",
        )
        assert ours.rules() == []

    def test_another_address_of_the_host_does_not_count(self, sample):
        assert sample.probe(listeners=(ListeningPort(5432, "198.51.100.7", "postgres", "/srv/pg"),)).rules() == []


class TestValkey:
    def test_fewer_than_three_primaries(self, sample):
        problem = sample.variables(valkey_instances=[{"port": 7001}]).only("valkey_primaries")
        assert problem.found.endswith("1 primary")

    def test_more_replicas_than_hosts_can_separate(self, sample):
        crowded = sample.variables(valkey_instances=[{"port": 7000 + n} for n in range(1, 5)], valkey_replicas=3)
        assert "with 3 replicas" in crowded.only("valkey_placement").found

    def test_uneven_spread_that_cannot_be_separated(self, sample):
        uneven = sample.variables("node1", valkey_instances=[{"port": 7000 + n} for n in range(1, 5)])
        uneven = uneven.variables("node2", "node3", valkey_instances=[{"port": 7001}])
        assert uneven.rules() == ["valkey_placement"]

    def test_uneven_hosts_cannot_keep_a_majority(self, sample):
        uneven = sample.variables(valkey_instances=[{"port": 7000 + n} for n in range(1, 5)])
        uneven = uneven.variables("node3", valkey_instances=[])
        assert uneven.rules() == ["valkey_majority"]

    def test_nine_instances_on_three_hosts_are_three_primaries_with_two_replicas(self, sample):
        nine = sample.variables(valkey_instances=[{"port": 7000 + n} for n in (1, 2, 3)])
        assert (nine.rules(), nine.verdict().warnings) == ([], ())

    @pytest.mark.parametrize("name", ["admin", "default", "replication", "respread"])
    def test_system_user_name_is_rejected(self, sample, name):
        problem = sample.variables(valkey_users=[{"name": "orderapp"}, {"name": name}]).only("valkey_user_reserved")
        assert problem.found == f"a user named {name}"
        sound = sample.variables(valkey_users=[{"name": f"{name}2"}])
        assert "valkey_user_reserved" not in sound.rules()

    def test_zones_that_cannot_keep_replicas_apart_are_a_warning(self, sample):
        good = sample
        for name, zone in (("node1", "a"), ("node2", "b"), ("node3", "c")):
            good = good.variables(name, zone=zone)
        assert good.verdict().warnings == ()
        verdict = good.variables("node3", zone="b").verdict()
        assert [item.rule for item in verdict.warnings] == ["valkey_zones"]
        assert "b: 4 instances" in verdict.warnings[0].found

    def test_leftover_instances_cause_a_warning(self, sample):
        verdict = sample.variables("node1", valkey_instances=[{"port": 7000 + n} for n in (1, 2, 3)]).verdict()
        assert ([item.rule for item in verdict.warnings], verdict.problems) == (["valkey_remainder"], ())


class TestTimings:
    @pytest.mark.parametrize(
        ("values", "subject"),
        [
            ({"ttl": 19}, "ttl of patroni_timing fast"),
            ({"loop_wait": 0}, "loop_wait of patroni_timing fast"),
            ({"retry_timeout": 2}, "retry_timeout of patroni_timing fast"),
            ({"retry_timeout": 8}, "ttl of patroni_timing fast"),
            ({"loop_wait": 11}, "ttl of patroni_timing fast"),
            ({"ttl": "soon"}, "ttl of patroni_timing fast"),
        ],
    )
    def test_value_outside_the_legal_range(self, sample, values, subject):
        assert sample.variables(patroni_dynamic_config=values).only("timing_range").subject == subject

    def test_values_at_the_edge_pass(self, sample):
        assert sample.variables(patroni_dynamic_config={"ttl": 20, "loop_wait": 10, "retry_timeout": 5}).rules() == []

    @pytest.mark.parametrize(
        ("seconds", "is_valid"), [(0, True), (2, True), (10, True), (-1, False), (1.9, False), (11, False)]
    )
    def test_primary_lease(self, sample, seconds, is_valid):
        assert sample.variables(patroni_primary_lease=seconds).rules() == ([] if is_valid else ["primary_lease"])

    def test_unknown_profile(self, sample):
        problem = sample.variables(patroni_timing="faster").only("timing_profile")
        assert problem.allowed == "fast, standard, patient"

    def test_collections_own_profiles_are_legal(self, sample):
        for profile in role_specs.load_timing_profiles():
            assert sample.variables(patroni_timing=profile).rules() == []

    def test_cluster_wide_value_must_match_on_all_hosts(self, sample):
        problem = sample.variables("node3", patroni_timing="patient").only("cluster_wide")
        assert problem.found == "fast on node1, node2; patient on node3"


class TestVariables:
    @pytest.mark.parametrize(
        ("typo", "meant"), [("patroni_timming", "patroni_timing"), ("valkey_instanses", "valkey_instances")]
    )
    def test_misspelled_variable_gets_a_suggestion(self, sample, typo, meant):
        problem = sample.variables(**{typo: 1}).only("unknown_variable")
        assert (problem.subject, problem.hosts) == (typo, THREE)
        assert meant in problem.remedy

    def test_foreign_variable_can_be_listed(self, sample):
        foreign = sample.variables(patroni_dashboard_colour="blue")
        assert foreign.rules() == ["unknown_variable"]
        assert foreign.variables(preflight_extra_variables=["patroni_dashboard_colour"]).rules() == []

    def test_unrelated_variables_are_not_validated(self, sample):
        assert sample.variables(nginx_port=80, ntp_servers=[], __patroni_internal=1).rules() == []

    def test_typo_in_the_prefix_is_a_warning(self, sample):
        verdict = sample.variables(patron_timing="fast").verdict()
        assert ([item.rule for item in verdict.warnings], verdict.problems) == (["misspelled_variable"], ())

    def test_typo_inside_a_known_option(self, sample):
        problem = sample.variables(patroni_users=[{"name": "a"}, {"name": "b", "pasword": "x"}]).only(
            "unknown_variable"
        )
        assert problem.subject == "patroni_users[1].pasword"
        assert problem.remedy == "Rename it to password."

    def test_variable_that_has_no_effect(self, sample):
        assert sample.variables(cluster_packages={}).rules() == ["internal_variable"]

    @pytest.mark.parametrize(
        "values",
        [
            {"cluster_vip_prefix": "wide"},
            {"patroni_users": [{"long_sessions": True}]},
            {"patroni_users": "orderuser"},
            {"patroni_client_certificates": "perhaps"},
        ],
    )
    def test_value_that_violates_the_specification_is_rejected(self, sample, values):
        assert sample.variables(**values).rules() == ["bad_value"]

    @pytest.mark.parametrize("values", [{"host_firewall": "false"}, {"etcd_quota_mebibytes": "4096"}])
    def test_quoted_number_or_boolean_is_accepted(self, sample, values):
        assert sample.variables(**values).rules() == []

    def test_string_in_place_of_a_list_is_rejected(self, sample):
        problem = sample.variables(valkey_save="60 100").only("bad_value")
        assert (problem.subject, problem.found) == ("valkey_save", "the string '60 100'")

    def test_value_that_holds_secrets_is_not_shown(self, sample):
        problems = sample.variables(patroni_users=[{"long_sessions": "hunter2hunter2"}]).verdict().problems
        assert [problem.subject for problem in problems] == ["patroni_users[0].long_sessions", "patroni_users"]
        assert "hunter2" not in validation.format_problems(problems)

    def test_error_is_reported_without_revealing_the_secret(self, sample):
        problem = sample.variables(patroni_users=[{"name": "app", "long_sessions": "hunter2hunter2"}]).only("bad_value")
        assert (problem.subject, problem.allowed) == ("patroni_users[0].long_sessions", "bool")
        assert "hunter2" not in validation.format_problems([problem])

    @pytest.mark.parametrize(
        "secret",
        [
            "",
            None,
            "changeme",
            "Changeme123!",
            "password",
            "postgres",
            "admin",
            "secret",
            "orders",
            "short",
            "aaaaaaaaaaaaaaaa",
        ],
    )
    def test_weak_secret(self, sample, secret):
        problem = sample.variables(cluster_etcd_root_password=secret).only("weak_secret")
        assert problem.subject == "cluster_etcd_root_password"
        assert not secret or secret not in problem.found.split()

    def test_password_equal_to_the_user_name_is_rejected(self, sample):
        weak = sample.variables(patroni_users=[{"name": "orderapplication", "password": "orderapplication"}])
        assert weak.only("weak_secret").subject == "patroni_users[0].password"

    def test_good_secret_passes_and_a_missing_one_is_generated(self, sample):
        good = sample.variables(
            cluster_etcd_root_password="kR8vQ2mXw0pL",
            patroni_users=[{"name": "a", "password": "kR8vQ2mXw0pL"}, {"name": "b"}],
        )
        assert good.rules() == []

    def test_variable_that_cannot_be_evaluated(self, sample):
        problem = sample.variables("node2", cluster_vip=trust_as_template("{{ lan }}")).only("template_error")
        assert (problem.hosts, problem.subject) == (("node2",), "cluster_vip")
        assert problem.found.endswith("'lan' is undefined")


class TestMachines:
    @pytest.mark.parametrize(
        "release",
        [
            {"release": "bullseye", "os_name": "Debian GNU/Linux 11 (bullseye)"},
            {"os_id": "ubuntu", "release": "jammy", "os_name": "Ubuntu 22.04"},
        ],
    )
    def test_unsupported_release(self, sample, release):
        problem = sample.probe("node3", **release).only("os_release")
        assert problem.found == release["os_name"]
        assert "Debian trixie" in problem.allowed

    def test_unsupported_postgresql(self, sample):
        problem = sample.variables(cluster_postgresql_version=14).only("postgresql_version")
        assert (problem.found, problem.allowed[:2]) == ("14", "15")
        assert sample.variables(cluster_postgresql_version="17").rules() == []

    def test_two_postgresql_versions_in_one_cluster(self, sample):
        mixed = sample.probe("node3", release="forky")
        assert mixed.only("postgresql_version_mixed").found == "PostgreSQL 17 on node1, node2; PostgreSQL 18 on node3"

    def test_cluster_keeps_its_postgresql_on_the_next_release(self, sample):
        noted = sample.probe(postgresql_version="15", packages=["postgresql-15"])
        assert noted.rules() == []
        changed = noted.variables(cluster_postgresql_version=17)
        assert changed.rules() == ["postgresql_version"]
        assert "upgrade_postgresql.yml" in changed.only("postgresql_version").remedy

    def test_release_upgrade_that_was_interrupted(self, sample):
        noted = sample.probe(postgresql_version="15", packages=["postgresql-15"])
        problem = noted.probe("node3", release="bookworm").only("postgresql_release_mixed")
        assert problem.found == "bookworm on node3; trixie on node1, node2"
        assert "upgrade_release.yml" in problem.remedy

    @pytest.mark.parametrize(("other", "action"), [("15", "cleanup"), ("18", "rollback")])
    def test_data_left_by_an_upgrade_causes_a_warning(self, sample, other, action):
        own, path = "/var/lib/postgresql/17/orders", f"/var/lib/postgresql/{other}/orders"
        dirs = tuple(
            PostgresqlDataDir(path=path, version=version, system_identifier="7", empty=False)
            for path, version in ((path, other), (own, "17"))
        )
        upgraded = sample.probe(
            postgresql_version="17", postgresql_dirs=dirs, patroni_scope="orders", patroni_data_dir=own
        )
        assert upgraded.rules() == []
        assert {item.subject for item in upgraded.verdict().warnings} == {path}
        assert f"upgrade_action={action}" in upgraded.verdict().warnings[0].remedy

    def test_host_without_systemd(self, sample):
        assert sample.probe("node1", systemd=False).rules() == ["systemd"]

    def test_old_python(self, sample):
        assert sample.probe("node1", python="3.9.2").rules() == ["python_version"]

    def test_skewed_clock_is_rejected(self, sample):
        problem = sample.probe("node2", clock=(2.4, 2.6)).only("clock_skew")
        assert problem.hosts == ("node2",)
        assert problem.found.startswith("at least 2.4 s ahead")
        assert "behind" in sample.probe("node2", clock=(-9.0, -8.0)).only("clock_skew").found

    def test_slow_connection_is_not_reported_as_skew(self, sample):
        assert sample.probe("node2", clock=(0.9, 6.0)).rules() == []

    def test_no_time_synchronization(self, sample):
        sample = sample.variables(host_time_sync=False)
        assert sample.probe(synchronized=False).rules() == ["time_sync"]
        in_container = sample.probe(synchronized=False, container="docker").verdict()
        assert ([item.rule for item in in_container.warnings], in_container.problems) == (["time_sync"], ())
        assert sample.probe(synchronized=None).rules() == []
        assert sample.variables(host_time_sync=True).probe(synchronized=False).rules() == []

    @pytest.mark.parametrize(
        ("container", "device", "usable"),
        [
            ("", {"present": False, "softdog": True}, True),
            ("", {"present": True, "holder": "patroni"}, True),
            ("", {"present": False, "softdog": False}, False),
            ("lxc", {"present": False, "softdog": True}, False),
            ("", {"present": True, "holder": "systemd"}, False),
            ("", {"present": True, "nowayout": True}, False),
        ],
    )
    def test_required_watchdog_must_be_usable(self, sample, container, device, usable):
        hosts = sample.probe(container=container, watchdog=device)
        assert hosts.rules() == []
        assert hosts.variables(patroni_watchdog="required").rules() == ([] if usable else ["watchdog"])

    def test_limits_beyond_the_memory(self, sample):
        limits = [{"port": 7001, "maxmemory": "3gb"}, {"port": 7002, "maxmemory": "3gb"}]
        fits = sample.variables(valkey_instances=limits, patroni_memory=1024).verdict()
        assert (fits.problems, [warning.rule for warning in fits.warnings]) == ((), ["memory_forks"])
        assert "shared_buffers 2000 MiB" in sample.variables(valkey_instances=limits).only("memory").found
        problem = sample.variables(valkey_instances=limits, patroni_parameters={"shared_buffers": "2GB"}).only("memory")
        assert "total 8192 MiB" in problem.found
        assert "8000 MiB" in problem.allowed

    def test_share_of_instances_without_a_limit_counts(self, sample):
        shared = sample.variables(valkey_memory_fraction=0.6, patroni_parameters={"shared_buffers": "4GB"})
        assert "Valkey 7001 2400 MiB, Valkey 7002 2400 MiB, shared_buffers 4096 MiB" in shared.only("memory").found
        assert sample.variables(valkey_memory_fraction=0.2, patroni_parameters={"shared_buffers": "4GB"}).rules() == []

    def test_shared_buffers_default_to_a_quarter_of_patroni_memory(self, sample):
        assert "shared_buffers 8000 MiB" in sample.variables(patroni_memory=32000).only("memory").found
        own = sample.variables(patroni_memory=32000, patroni_host_parameters={"shared_buffers": "1GB"})
        assert own.rules() == []

    def test_low_disk_space(self, sample):
        full = sample.probe("node1", filesystems=(Filesystem("/var/lib/postgresql", "/", 900, 50000, False),))
        assert full.only("disk_space").subject == "/var/lib/postgresql"
        assert full.variables(preflight_free_mib=500).rules() == []

    def test_one_full_file_system_is_one_problem(self, sample):
        paths = ("/var/lib/etcd", "/var/lib/postgresql", "/var/lib/valkey")
        full = sample.probe("node1", filesystems=tuple(Filesystem(path, "/", 900, 50000, False) for path in paths))
        assert full.rules() == ["disk_space"]

    def test_read_only_file_system(self, sample):
        broken = sample.probe(
            "node1", filesystems=(Filesystem("/var/lib/valkey", "/var/lib/valkey", 9000, 50000, True),)
        )
        assert broken.rules() == ["disk_read_only"]


class TestDataDirectories:
    ours = "/var/lib/postgresql/17/orders"

    def test_data_of_this_cluster_is_accepted(self, sample):
        seen = sample.probe(
            postgresql_dirs=(PostgresqlDataDir(self.ours, "17", "7574563", False),),
            patroni_scope="orders",
            patroni_data_dir=self.ours,
        )
        assert seen.rules() == []

    def test_empty_directory_is_accepted(self, sample):
        assert sample.probe(postgresql_dirs=(PostgresqlDataDir(self.ours, "", "", True),)).rules() == []

    @pytest.mark.parametrize(
        ("directory", "patroni", "words"),
        [
            (PostgresqlDataDir(ours, "17", "7574563", False), {}, "not managed by Patroni"),
            (
                PostgresqlDataDir(ours, "17", "7574563", False),
                {"patroni_scope": "billing", "patroni_data_dir": ours},
                "Patroni configuration (billing",
            ),
            (PostgresqlDataDir(ours, "15", "7574563", False), {}, "PostgreSQL 15 data"),
            (PostgresqlDataDir(ours, "", "", False), {}, "do not belong to PostgreSQL"),
            (
                PostgresqlDataDir("/var/lib/postgresql/15/orders", "15", "7574563", False),
                {},
                "PostgreSQL 15 data for cluster",
            ),
        ],
    )
    def test_directory_that_belongs_to_something_else(self, sample, directory, patroni, words):
        problem = sample.probe("node1", postgresql_dirs=(directory,), **patroni).only("postgresql_data_dir")
        assert words in problem.found
        assert problem.location == f"node1:{directory.path}"

    def test_data_directory_of_the_operators_choice(self, sample):
        elsewhere = sample.variables(patroni_data_dir="/data/orders")
        foreign = elsewhere.probe("node1", postgresql_dirs=(PostgresqlDataDir("/data/orders", "17", "7574563", False),))
        assert foreign.only("postgresql_data_dir").location == "node1:/data/orders"
        full = elsewhere.probe("node1", filesystems=(Filesystem("/data/orders", "/data", 10, 100, False),))
        assert full.rules() == ["disk_space"]

    def test_other_clusters_in_other_directories_are_ignored(self, sample):
        main = PostgresqlDataDir("/var/lib/postgresql/15/main", "15", "1", False)
        assert sample.probe(postgresql_dirs=(main,)).rules() == []

    @pytest.mark.parametrize(
        "directory",
        [
            ServiceDataDir("/var/lib/etcd/orders", True, False, ""),
            ServiceDataDir("/var/lib/etcd/orders", True, True, "billing"),
            ServiceDataDir("/var/lib/etcd/default", True, True, ""),
            ServiceDataDir("/srv/etcd", True, True, "orders"),
        ],
    )
    def test_foreign_etcd_member(self, sample, directory):
        assert sample.probe("node1", etcd_dirs=(directory,)).only("etcd_data_dir").subject == directory.path

    def test_own_and_unused_etcd_directories_are_accepted(self, sample):
        dirs = (
            ServiceDataDir("/var/lib/etcd/orders", True, True, "orders"),
            ServiceDataDir("/var/lib/etcd/orders.old", True, False, ""),
            ServiceDataDir("/var/lib/etcd/default", False, False, ""),
        )
        assert sample.probe(etcd_dirs=dirs).rules() == []

    def test_etcd_directory_of_the_operators_choice(self, sample):
        ours = (ServiceDataDir("/srv/etcd", True, True, "orders"),)
        assert sample.variables(etcd_data_dir="/srv/etcd").probe(etcd_dirs=ours).rules() == []

    @pytest.mark.parametrize("owner", ["", "single"])
    def test_foreign_valkey_data(self, sample, owner):
        seen = sample.probe("node1", valkey_dirs=(ServiceDataDir("/var/lib/valkey/7001", True, bool(owner), owner),))
        assert seen.rules() == ["valkey_data_dir"]

    def test_own_and_unrelated_valkey_directories_are_accepted(self, sample):
        dirs = (
            ServiceDataDir("/var/lib/valkey/7001", True, True, "cluster"),
            ServiceDataDir("/var/lib/valkey/9999", True, False, ""),
        )
        assert sample.probe(valkey_dirs=dirs).rules() == []


class TestVerdict:
    def test_all_problems_are_reported_together(self, sample):
        broken = (
            sample.groups(all=(*THREE, "web1"), etcd=("node1", "node2"), webservers=("web1",))
            .variables(
                patroni_timming=1,
                cluster_etcd_root_password="changeme",
                cluster_vip="198.51.100.1",
                patroni_dynamic_config={"ttl": 5},
            )
            .variables("node2", cluster_address="192.0.2.11")
            .variables(valkey_instances=[{"port": 7001}, {"port": 7001}])
            .probe("node3", release="bullseye", clock=(5.0, 5.1), memory_limit_mib=512)
            .variables("node3", patroni_host_parameters={"shared_buffers": "1GB"})
        )
        assert set(broken.rules()) == {
            "address_duplicate",
            "address_not_on_host",
            "clock_skew",
            "etcd_members",
            "memory",
            "os_release",
            "port_clash",
            "timing_range",
            "unknown_group",
            "unknown_variable",
            "vip_network",
            "weak_secret",
        }

    def test_hosts_with_the_same_problem_share_a_line(self):
        one = Problem("/x", "f", "a", "r", ("a",), "disk_space")
        other = Problem("/x", "f", "a", "r", ("b",), "disk_space")
        (merged,) = validation.merge_problems([one, other, one])
        assert merged.hosts == ("a", "b")

    def test_long_host_list_is_abbreviated(self):
        names = tuple(f"node{number}" for number in range(1, 31))
        assert (
            Problem("v", "f", "a", "r", names, "r").location == "node1, node2, node3, node4, node5, node6 and 24 more/v"
        )

    def test_skipped_rule_is_reported_separately(self, sample):
        verdict = sample.groups(etcd=("node1", "node2")).verdict("etcd_members")
        assert ([item.rule for item in verdict.accepted], verdict.problems) == (["etcd_members"], ())

    def test_misspelled_rule_name_is_rejected(self, sample):
        (problem,) = sample.verdict("etcd_member").problems
        assert problem.remedy == "Change it to etcd_members."

    def test_rendered_problem_has_location_values_and_remedy(self):
        line = validation.format_problems([Problem("variable", "this", "that", "Fix it.", ("node1",), "rule")])
        assert line == "  1. node1/variable [rule]\n     Found:    this\n     Expected: that\n     Remedy:   Fix it."


@pytest.mark.parametrize(
    ("variables", "word"),
    [
        ({"backup_jobs": [{"name": "a", "kind": "prune", "calendar": "daily"}] * 2}, "duplicate job name a"),
        ({"backup_retention": {"logical": {"keep": 3}}}, "unknown key keep"),
        ({"backup_retention": {"mysql": {"count": 3}}}, "a rule for unknown engine mysql"),
        (
            {"backup_offsite": [{"name": "far", "type": "s3", "retention": {"valkey": {"days": 0}}}]},
            "would retain no backups",
        ),
    ],
)
def test_invalid_backup_jobs_and_retention_are_rejected(sample, variables, word):
    assert word in sample.variables(**variables).only("backup_schedule").found


S3_TARGET = {"name": "far", "type": "s3", "bucket": "b"}
AZURE_TARGET = {"name": "blob", "type": "azure", "account": "a", "container": "c"}


@pytest.mark.parametrize(
    ("targets", "expected"),
    [
        ([S3_TARGET, AZURE_TARGET], []),
        ([S3_TARGET, S3_TARGET], ["[1].name"]),
        ([{"name": "far", "type": "s3"}], ["[0].bucket"]),
        ([{"name": "blob", "type": "azure"}], ["[0].account", "[0].container"]),
        ([{**S3_TARGET, "key": "k"}], ["[0].key_secret"]),
        ([{**S3_TARGET, "key": "k", "key_secret": "s"}], []),
        ([{**AZURE_TARGET, "endpoint": "store.example.net"}], []),
        ([{**AZURE_TARGET, "endpoint": "store.example.net", "uri_style": "path"}], ["[0].key"]),
    ],
)
def test_incomplete_or_duplicate_offsite_target_is_rejected(sample, targets, expected):
    problems = sample.variables(backup_offsite=targets).verdict().problems
    assert [
        item.subject.removeprefix("backup_offsite") for item in problems if item.rule == "backup_target"
    ] == expected


@pytest.mark.parametrize(("backup", "is_rejected"), [(("backup1",), True), (("node1",), False), ((), False)])
def test_disk_repository_needs_a_member_that_runs_backup_jobs(sample, backup, is_rejected):
    bucket = {"name": "far", "type": "s3", "bucket": "b", "endpoint": "s3.example.net", "region": "r"}
    repositories = [bucket, {"name": "nfs", "type": "disk", "shared": True}]
    problems = sample.groups(backup=backup).variables(pgbackrest_repositories=repositories).verdict().problems
    subjects = {item.subject for item in problems if item.rule == "pgbackrest_unscheduled"}
    assert subjects == ({"pgbackrest_repositories[1].type"} if is_rejected else set())


@pytest.mark.parametrize("locked", [None, False, True])
def test_unlocked_object_store_causes_a_warning(sample, locked):
    place = {"name": "far", "type": "s3", "bucket": "b", "locked": locked}
    warnings = [item.subject for item in sample.variables(backup_offsite=[place]).verdict().warnings]
    assert ("backup_offsite[0].locked" in warnings) is not locked


@pytest.mark.parametrize("retention", [{}, {"logical": {"monthly": 12}}])
def test_offsite_target_without_retention_causes_a_warning(sample, retention):
    place = {"name": "far", "type": "s3", "bucket": "b", "retention": retention}
    warnings = [item.rule for item in sample.variables(backup_offsite=[place]).verdict().warnings]
    assert ("backup_unbounded" in warnings) is not bool(retention)


@pytest.mark.parametrize(
    ("endpoint", "refused"),
    [
        ("http://store.example.net", True),
        ("HTTP://198.51.100.7:9000", True),
        ("http://127.0.0.1:9000", False),
        ("http://localhost", False),
        ("https://store.example.net", False),
        ("store.example.net", False),
    ],
)
@pytest.mark.parametrize("variable", ["backup_offsite", "pgbackrest_repositories"])
def test_plain_http_endpoint_is_rejected(sample, variable, endpoint, refused):
    place = {"name": "far", "type": "s3", "bucket": "b", "endpoint": endpoint, "locked": True}
    problems = sample.variables(**{variable: [place]}).verdict().problems
    subjects = {item.subject for item in problems if item.rule == "backup_plain_http"}
    assert subjects == ({f"{variable}[0].endpoint"} if refused else set())


@pytest.mark.parametrize(
    ("chosen", "where"),
    [
        ({"cluster_port_pgbouncer": 5432}, "port 5432"),
        ({"cluster_port_haproxy_read_write": 7001}, "port 7001"),
        ({"cluster_port_haproxy_read_only": "5000"}, "port 5000"),
        ({"cluster_port_haproxy_statistics": 17002}, "port 17002"),
        ({"cluster_port_etcd_peer": 2379}, "port 2379"),
        ({"cluster_port_patroni": 7002}, "port 7002"),
        ({"cluster_port_postgresql": 15432}, "port 15432"),
    ],
)
def test_port_of_another_managed_service_is_rejected(sample, chosen, where):
    problem = sample.variables(**chosen).only("port_clash")
    assert problem.subject == where
    assert problem.hosts == ("node1", "node2", "node3")


def test_occupied_port_suggests_the_port_variable(sample):
    taken = sample.probe("node2", listeners=(ListeningPort(6432, "0.0.0.0", "nginx", "/"),))
    assert "Alternatively, set cluster_port_pgbouncer to another port" in taken.only("port_taken").remedy
    moved = taken.variables(cluster_port_pgbouncer=6433)
    assert "port_taken" not in moved.rules()
    postgresql = sample.probe(listeners=(ListeningPort(5432, "0.0.0.0", "nginx", "/"),)).only("port_taken")
    assert "set cluster_port_postgresql to" in postgresql.remedy


def test_member_of_a_running_cluster_keeps_its_ports(sample):
    name = "holdfast"
    etcd = (ServiceDataDir(f"/var/lib/etcd/{name}", populated=True, configured=True, owner=name),)
    listeners = (ListeningPort(2379, "198.18.0.11", "etcd", "/"), ListeningPort(2380, "198.18.0.11", "etcd", "/"))
    listeners += (ListeningPort(8008, "198.18.0.11", "patroni", "/"),)
    standing = sample.variables(cluster_name=name).probe(
        "node2", etcd_dirs=etcd, patroni_scope=name, listeners=listeners
    )
    assert "port_moved" not in standing.rules()
    moved = standing.variables(cluster_port_etcd_client=12379).only("port_moved")
    assert (moved.hosts, moved.subject) == (("node2",), "cluster_port_etcd_client")
    assert moved.found == "12379, but etcd is currently listening on 2379, 2380"
    assert standing.variables(cluster_port_patroni=8009).only("port_moved").subject == "cluster_port_patroni"
    # Another etcd on the host is no member of this cluster: the port leads past it.
    alongside = sample.variables(cluster_name=name, cluster_port_etcd_client=12379, cluster_port_etcd_peer=12380)
    assert "port_moved" not in alongside.probe("node2", listeners=listeners[:2]).rules()


def test_postgresql_keeps_its_port_but_can_be_installed_alongside_another_server(sample):
    def alongside(directory):
        listeners = (ListeningPort(5432, "0.0.0.0", "postgres", directory),)
        moved = sample.variables(cluster_name="shop", cluster_port_postgresql=5433)
        return moved.probe("node2", patroni_scope="shop", patroni_real_dir="/srv/shop", listeners=listeners)

    assert alongside("/srv/shop").only("port_moved").subject == "cluster_port_postgresql"
    assert not {"port_moved", "port_taken"} & set(alongside("/srv/other").rules())


def test_address_change_of_a_member_is_rejected(sample):
    address = sample.cluster.hosts["node2"].address
    assert "address_moved" not in sample.probe("node2", address=address).rules()
    moved = sample.probe("node2", address="198.18.99.12").only("address_moved")
    assert (moved.hosts, moved.subject) == (("node2",), "cluster_address")
    assert moved.found == f"{address}, but the host is registered as 198.18.99.12"
    assert "renumber.yml" in moved.remedy


@pytest.mark.parametrize("port", [80, 65536])
def test_chosen_port_is_in_the_range(sample, port):
    assert (
        sample.variables(cluster_port_haproxy_read_write=port).only("port_range").subject
        == "cluster_port_haproxy_read_write"
    )


def test_upgrade_copy_port_must_be_in_range(sample):
    problem = sample.variables(cluster_port_postgresql_copy=80).only("port_range")
    assert problem.subject == "cluster_port_postgresql_copy"


def test_valkey_exporter_ports_are_reserved_with_monitoring(sample):
    near = sample.variables(cluster_port_postgresql=27001)
    assert "port_clash" not in near.rules()
    problem = near.groups(monitoring=("node1",)).only("port_clash")
    assert problem.found == "postgresql and exporter of Valkey instance 7001"
    high = sample.variables(valkey_instances=[{"port": 7001}, {"port": 50000}])
    assert high.rules() == []
    assert high.groups(monitoring=("node1",)).only("port_range").allowed.startswith("a port from 1024 to 45535")


def test_balancers_have_the_same_ports(sample):
    alike = sample.variables(cluster_port_pgbouncer=6432)
    assert "cluster_wide" not in alike.rules()
    assert "cluster_wide" in alike.variables("node1", cluster_port_pgbouncer=6433).rules()


class TestPackages:
    @pytest.mark.parametrize(
        ("package", "remedy"),
        [
            ("rclone", "Add a repository that provides the package, remove backup_offsite until"),
            ("keepalived", "Add a repository that provides the package, unset cluster_vip, or"),
            ("chrony", "Add a repository that provides the package, set host_time_sync to false"),
            (
                "nftables",
                "Add a repository that provides the package, set host_internal_ports to open and host_firewall to false",
            ),
            ("patroni", "Add a repository that provides the package, or use a different release."),
            ("htop", "Correct host_packages_extra"),
        ],
    )
    def test_unavailable_package_has_a_specific_remedy(self, sample, package, remedy):
        broken = sample.variables(host_packages_extra=["htop"]).probe(
            "node2", unavailable=(UnavailablePackage(package),)
        )
        problem = broken.only("package_unavailable")
        assert problem.location == f"node2/package {package}"
        assert problem.found == "no such package in the APT repositories for Debian GNU/Linux 13 (trixie)"
        assert problem.remedy.startswith(remedy)

    def test_hosts_missing_the_same_package_share_a_problem(self, sample):
        broken = sample.probe("node1", unavailable=(UnavailablePackage("patroni"),)).probe(
            "node3", unavailable=(UnavailablePackage("patroni"),)
        )
        assert broken.only("package_unavailable").hosts == ("node1", "node3")

    def test_apt_errors_and_package_conflicts_are_reported(self, sample):
        unreached = sample.probe("node1", unavailable=(UnavailablePackage("zstd", "Could not connect"),))
        assert "(apt-get update reported: Could not connect)" in unreached.only("package_unavailable").found
        unfit = sample.probe("node1", unavailable=(UnavailablePackage("", "a : Depends: b"),)).only(
            "package_unavailable"
        )
        assert (
            unfit.subject,
            unfit.found.endswith("cannot be installed together on Debian GNU/Linux 13 (trixie): a : Depends: b"),
        ) == (
            "packages",
            True,
        )


class TestDataDirectory:
    WANTED = "/var/lib/postgresql/17/orders"

    def running(self, sample, *more, **configured):
        """A host whose cluster runs in the directory that the inventory asks for, and what else is there."""
        known = PostgresqlDataDir(self.WANTED, "17", "75", empty=False, real=self.WANTED)
        seen = {"patroni_scope": "orders", "patroni_data_dir": self.WANTED, "postgresql_dirs": (known, *more)}
        return sample.probe("node1", **{**seen, **configured})

    def test_another_directory_for_a_running_cluster_is_rejected(self, sample):
        moved = self.running(sample).variables("node1", patroni_data_dir="/srv/new")
        problem = moved.only("postgresql_data_dir_moved")
        assert problem.location == "node1/patroni_data_dir"
        assert problem.found == f"/srv/new, but the cluster's data is in {self.WANTED}"
        assert problem.remedy.startswith(f"Set patroni_data_dir to {self.WANTED}")

    def test_another_name_of_the_same_directory_is_fine(self, sample):
        link = PostgresqlDataDir("/srv/link", "17", "75", empty=False, real=self.WANTED)
        same = self.running(sample, link).variables("node1", patroni_data_dir="/srv/link")
        assert "postgresql_data_dir_moved" not in same.rules()
        assert self.running(sample).variables("node1", patroni_data_dir=f"{self.WANTED}/").rules() == []

    def test_host_without_data_may_change_its_directory(self, sample):
        gone = self.running(sample, postgresql_dirs=()).variables("node1", patroni_data_dir="/srv/new")
        assert gone.rules() == []

    def test_mount_point_is_rejected_unless_it_already_has_data(self, sample):
        fresh = PostgresqlDataDir(self.WANTED, "", "", empty=False, real="/srv/disk", mount=True)
        problem = sample.probe("node1", postgresql_dirs=(fresh,)).only("postgresql_data_dir_mount")
        assert (problem.warning, problem.found) == (False, "a mount point (via a symbolic link to /srv/disk)")
        assert sample.probe("node1", postgresql_dirs=(fresh,)).rules() == ["postgresql_data_dir_mount"]
        lived_in = PostgresqlDataDir(self.WANTED, "17", "75", empty=False, real=self.WANTED, mount=True)
        assert self.running(sample, postgresql_dirs=(lived_in,)).only("postgresql_data_dir_mount").warning

    def test_locale_that_a_host_lacks(self, sample):
        problem = sample.probe("node2", missing_locales=("de_DE.UTF-8",)).only("locale_missing")
        assert problem.location == "node2/patroni_initdb"
        assert problem.found == "the locale de_DE.UTF-8 is not installed"

    @pytest.mark.parametrize("directory", ["wal", "/var/lib/postgresql/17/orders/wal", "/var/lib/postgresql", WANTED])
    def test_wal_directory_must_not_overlap_the_data_directory(self, sample, directory):
        assert not sample.variables(patroni_wal_dir=directory).only("postgresql_wal_dir").warning
        assert sample.variables(patroni_wal_dir="/srv/wal").rules() == []

    @pytest.mark.parametrize(
        ("declared", "there", "mentioned"),
        [
            ("", "/var/lib/postgresql/17/orders/pg_wal", False),
            ("/srv/wal", "/srv/wal/orders", False),
            ("/srv/wal", "/var/lib/postgresql/17/orders/pg_wal", True),
            ("", "/srv/wal/orders", True),
        ],
    )
    def test_wal_in_another_location_causes_a_warning(self, sample, declared, there, mentioned):
        data = PostgresqlDataDir(self.WANTED, "17", "75", empty=False, real=self.WANTED, wal=there)
        verdict = self.running(sample, postgresql_dirs=(data,)).variables(patroni_wal_dir=declared).verdict()
        assert [item.rule for item in verdict.warnings] == ["postgresql_wal_dir"] * mentioned


def test_monitoring_requires_defined_receivers_and_disk_space(sample) -> None:
    watched = sample.groups(monitoring=("node1",))
    reported = watched.variables("node1", monitoring_receiver={"slak_configs": []}).only("monitoring_receiver")
    assert reported.found == "slak_configs"
    mail = watched.variables("node1", monitoring_email_to=["a@example.org"]).only("monitoring_receiver")
    assert mail.remedy == "Set monitoring_smtp."
    small = watched.probe("node1", filesystems=(Filesystem("/var/lib/prometheus", "/", 4000, 5000, False),))
    assert "4.9 GiB" in small.variables("node1", monitoring_retention_gibibytes=8).only("monitoring_retention").found


def test_unreachable_scrape_targets_are_grouped_by_host(sample) -> None:
    closed = tuple(UnreachablePort("node2", "192.0.2.12", port, "timed out") for port in (9100, 8008))
    verdict = sample.groups(monitoring=("node1",)).probe("node1", unreached=closed).verdict()
    assert [item.found for item in verdict.warnings] == [
        "cannot reach node2 (192.0.2.12) on port 9100, 8008: timed out"
    ]


def test_unwritable_dashboard_directory_is_rejected(sample, tmp_path) -> None:
    assert find_unwritable_path(str(tmp_path / "new/deeper")) == ""
    (tmp_path / "dashboards").touch()
    problem = sample.controller(unwritable=find_unwritable_path(str(tmp_path))).only("monitoring_export_dir")
    assert problem.found.startswith(f"the current user cannot create files in {tmp_path}/dashboards on the controller")
