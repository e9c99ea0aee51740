# SPDX-License-Identifier: Apache-2.0
"""An upgraded cluster requires user certificates and the REST API's password only once all hosts present them."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
import yaml
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.rest import login_of
from ansible_collections.holdfast.persistence.plugins.modules._host_probe import managed
from ansible_collections.holdfast.persistence.plugins.modules._patroni_data_directory import digest
from plans import PASSWORDS, probe, render_into


@pytest.mark.parametrize(
    ("legacy", "ready", "strict"),
    [
        pytest.param(False, False, True, id="a new cluster, or one that was upgraded"),
        pytest.param(True, False, False, id="the first run of an upgrade"),
        pytest.param(True, True, True, id="the end of that run"),
    ],
)
def test_member_presents_credentials_before_it_requires_them(
    tmp_path: Path, legacy: bool, ready: bool, strict: bool
) -> None:
    (tmp_path / "patroni").mkdir()
    state = {"cluster_probe": probe(legacy_authentication=legacy), "__patroni_strict": ready}
    render_into(tmp_path / "patroni", ["patroni/config.yml"], **state, **PASSWORDS)
    config = yaml.safe_load((tmp_path / "patroni/config.yml").read_text())
    rules = "\n".join(config["postgresql"]["pg_hba"])
    required = set(re.findall(r"hostssl \S+ (replicator|rewinder|dumper) .* clientcert=(\S+)", rules))
    assert required == {
        (user, "verify-full" if strict else "verify-ca") for user in ("replicator", "rewinder", "dumper")
    }
    assert ("authentication" in config["restapi"]) is strict
    # An interrupted run must be detected as unfinished.
    assert managed(str(tmp_path), str(tmp_path), "/none")["legacy_authentication"] is not strict
    assert login_of(config) == f"holdfast:{PASSWORDS['cluster_patroni_password']}"
    login = config["postgresql"]["authentication"]
    assert [Path(login[name]["sslcert"]).name for name in ("replication", "rewind")] == [
        "replicator.pem",
        "rewinder.pem",
    ]
    # `monitor` is a common name for the user of another exporter, which keeps working until the collection's is enabled.
    assert (
        "host all postgres,replicator,rewinder,dumper,restorer,holdfast_limited all reject"
        in config["postgresql"]["pg_hba"]
    )
    assert config["restapi"]["keyfile_password"] == "unused-digest"


def test_digest_in_the_configuration_changes_with_each_certificate(tmp_path: Path) -> None:
    """Patroni rereads certificates only if a TLS option has changed (findings/patroni_reload_misses_certificates.sh)."""
    paths, seen = [tmp_path / "ca.crt", tmp_path / "postgresql.pem"], set()
    for number, path in enumerate([*paths, *paths]):
        path.write_text(str(number))
        seen.add(digest([str(path) for path in paths]))
    assert len(seen) == 4
