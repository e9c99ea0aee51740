# SPDX-License-Identifier: Apache-2.0
"""Preflight rules about the controller: its ansible-core release and its secrets directory."""

from __future__ import annotations

import datetime
import re
import subprocess
from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.action import _preflight as action
from ansible_collections.holdfast.persistence.plugins.modules import _host_probe as host_probe
from ansible_collections.holdfast.persistence.plugins.plugin_utils.preflight.controller import (
    NEWEST_ANSIBLE_CORE,
    OLDEST_ANSIBLE_CORE,
    SECRETS,
)
from ansible_collections.holdfast.persistence.plugins.plugin_utils.tls import certificates

OURS, OTHERS, NEXT = "11" * 32, "22" * 32, "33" * 32


def with_secrets(sample, *, ca_digests=(), secrets=()):
    """Return the sample with these CAs and secrets on the controller."""
    return sample.controller(ca_digests=frozenset(ca_digests), secrets=frozenset(secrets))


@pytest.mark.parametrize("release", [OLDEST_ANSIBLE_CORE, NEWEST_ANSIBLE_CORE])
def test_tested_ansible_core_causes_no_warning(sample, release):
    verdict = sample.controller(ansible_core=release).verdict()
    assert (verdict.problems, verdict.warnings) == ((), ())


@pytest.mark.parametrize("release", [(2, NEWEST_ANSIBLE_CORE[1] + 1), (2, 100), (3, 0)])
def test_newer_ansible_core_causes_a_warning_but_no_failure(sample, release):
    verdict = sample.controller(ansible_core=release).verdict()
    assert verdict.problems == ()
    assert [warning.rule for warning in verdict.warnings] == ["ansible_core_untested"]


def test_exposed_or_git_tracked_secrets_are_reported(sample, tmp_path):
    secrets = tmp_path / "secrets"
    secrets.mkdir(mode=0o700)
    (secrets / "ca.key").write_text("x")
    assert (action.list_non_private_paths(str(secrets)), action.list_git_tracked_files(str(secrets))) == ((), ())
    subprocess.run(["git", "init", "--quiet", tmp_path], check=True)
    subprocess.run(["git", "-C", tmp_path, "add", "."], check=True)
    secrets.chmod(0o755)
    (secrets / "ca.key").chmod(0o644)
    action.list_non_private_paths.cache_clear()
    action.list_git_tracked_files.cache_clear()
    exposed, tracked = action.list_non_private_paths(str(secrets)), action.list_git_tracked_files(str(secrets))
    assert (exposed, tracked) == ((str(secrets), str(secrets / "ca.key")), ("ca.key",))
    sample = sample.controller(exposed=exposed, tracked=tracked)
    verdict = sample.verdict()
    assert [problem.rule for problem in (*verdict.warnings, *verdict.problems)] == [
        "secrets_exposed",
        "secrets_tracked",
    ]
    assert "including 1 file" in verdict.warnings[0].found


def test_fresh_hosts_without_a_directory_are_a_new_cluster(sample):
    assert with_secrets(sample).rules() == []


@pytest.mark.parametrize(("has", "words"), [((), "contains no CA"), ((OTHERS,), "contains a different CA")])
def test_hosts_with_a_ca_unknown_to_the_controller_are_rejected(sample, has, words):
    problem = with_secrets(sample, ca_digests=has).probe(ca_digests=frozenset({OURS})).only("ca_mismatch")
    assert problem.hosts == ("node1", "node2", "node3")
    assert words in problem.found
    assert "runbooks/secrets-directory.md" in problem.remedy


@pytest.mark.parametrize(
    ("on_hosts", "has"), [({OURS}, {OURS}), ({OURS}, {OURS, NEXT}), ({OURS, NEXT}, {NEXT}), (set(), {OURS})]
)
def test_one_shared_ca_is_sufficient_during_a_rotation(sample, on_hosts, has):
    assert with_secrets(sample, ca_digests=has).probe(ca_digests=frozenset(on_hosts)).rules() == []


def test_one_host_of_another_cluster_is_rejected_alone(sample):
    found = (
        with_secrets(sample, ca_digests=[OURS])
        .probe(ca_digests=frozenset({OURS}))
        .probe("node2", ca_digests=frozenset({OTHERS}))
    )
    assert found.only("ca_mismatch").hosts == ("node2",)


def test_ca_is_not_created_while_hosts_are_excluded(sample):
    problem = with_secrets(sample).unprobed("node3").only("ca_mismatch")
    assert "node3" in problem.found
    assert "without --limit" in problem.remedy
    assert with_secrets(sample, ca_digests=[OURS]).unprobed("node3").rules() == []


@pytest.mark.parametrize(
    ("days", "variables", "is_due"), [(1800, {}, True), (1900, {}, False), (1800, {"tls_days": 365}, False)]
)
def test_ca_that_expires_within_five_years_causes_a_warning(sample, tmp_path, days, variables, is_due):
    def write(name, *lifetimes):
        now = datetime.datetime.now(datetime.UTC)
        cas = [
            certificates.create_ca_certificate(name, certificates.generate_private_key(), now, one) for one in lifetimes
        ]
        (tmp_path / name).write_bytes(certificates.encode_certificates_pem(cas))
        return str(tmp_path / name)

    # The first file is in the middle of a rotation.
    left = action.read_days_left([write("members", 10, 9000), write("clients", days), str(tmp_path / "missing")])
    verdict = sample.controller(ca_days_left=left).variables(**variables).verdict()
    assert (left, [warning.rule for warning in verdict.warnings]) == (days - 1, ["ca_expiry"] * is_due)


USED = frozenset(
    {
        "etcd_root",
        "postgresql_user_orders",
        "valkey_user_app",
        "pgbackrest_main",
        "offsite_far",
        "valkey_respread",
        "notes",
    }
)


def test_each_secret_that_is_missing_is_named(sample):
    declared = with_secrets(sample, ca_digests=[OURS], secrets=["other"]).variables(
        patroni_users=[{"name": "orders"}],
        valkey_users=[{"name": "app"}],
        pgbackrest_repositories=[{"name": "main", "type": "host"}],
        backup_offsite=[{"name": "far", "type": "s3"}],
    )
    problems = [
        problem for problem in declared.probe(secrets=USED).verdict().problems if problem.rule == "missing_secret"
    ]
    assert sorted(problem.found.split()[2] for problem in problems) == sorted(USED - {"notes"})


def test_overridden_or_unused_secret_is_not_missing(sample):
    given = with_secrets(sample, ca_digests=[OURS], secrets=["valkey_respread"]).variables(
        cluster_etcd_root_password="Tr0ub4dor-and-3-more",
        patroni_users=[{"name": "orders", "password": "Tr0ub4dor-and-3-more"}],
        pgbackrest_repositories=[{"name": "main", "type": "host", "passphrase": "Tr0ub4dor-and-3-more"}],
        backup_offsite=[{"name": "far", "type": "s3", "crypt_password": "Tr0ub4dor-and-3-more"}],
    )
    assert "missing_secret" not in [problem.rule for problem in given.probe(secrets=USED).verdict().problems]


def test_monitoring_secrets_are_required_only_with_monitoring(sample):
    lost = with_secrets(sample, ca_digests=[OURS], secrets=["etcd_root"]).probe(secrets=frozenset({"valkey_watcher"}))
    assert "missing_secret" not in lost.rules()
    assert "missing_secret" in lost.groups(monitoring=("node1",)).rules()


@pytest.mark.parametrize(("name", "group"), [("valkey_admin", "valkey"), ("pgbouncer_console", "balancer")])
def test_secret_of_an_empty_group_is_not_required(sample, name, group):
    """No host has it, so recover_secrets.yml can't bring it back."""
    lost = with_secrets(sample, ca_digests=[OURS], secrets=["etcd_root"]).probe(secrets=frozenset({name}))
    assert "missing_secret" in lost.rules()
    assert "missing_secret" not in lost.groups(**{group: ()}).rules()


def test_preflight_lists_every_service_secret():
    texts = [path.read_text() for path in (Path(__file__).parents[3] / "roles").rglob("*.yml")]
    taken = {name for text in texts for name in re.findall(r"persistence\.secret', '(\w+)',", text)}
    # This one has no variable; the model refers to it directly.
    assert taken | {"valkey_respread", "valkey_sentinel", "valkey_sentinel_check"} == set(SECRETS)


CERTIFICATE = """-----BEGIN CERTIFICATE-----
bm90IGEgY2VydGlmaWNhdGUgYnV0IGJ5dGVz
-----END CERTIFICATE-----
"""


def test_host_and_controller_read_a_bundle_alike(tmp_path, monkeypatch):
    monkeypatch.setattr(host_probe, "ETC", str(tmp_path))
    monkeypatch.setattr(host_probe, "DATA_ROOT", str(tmp_path))
    (tmp_path / "ca.crt").write_text("# old\n" + CERTIFICATE + "# new\n" + CERTIFICATE.replace("bm90", "bm91"))
    here = action.read_ca_digests(str(tmp_path / "ca.crt"))
    assert len(here) == 2
    parameters = {"tls_dir": str(tmp_path)}
    parameters |= {"paths": [], "postgresql_data_dirs": [], "etcd_data_dirs": [], "initdb": [], "targets": []}
    parameters["watchdog_device"] = "/none"
    assert host_probe.gather_facts(parameters)["authorities"] == here
    assert host_probe.gather_facts({**parameters, "tls_dir": "/none"})["authorities"] == []
    assert action.read_ca_digests(str(tmp_path / "none")) == []


def test_names_in_the_secrets_directory(tmp_path):
    (tmp_path / "etcd_root").touch()
    (tmp_path / "tls").mkdir()
    assert action.list_file_names(str(tmp_path)) == {"etcd_root"}
    assert action.list_file_names(str(tmp_path / "none")) == frozenset()
