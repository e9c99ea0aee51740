# SPDX-License-Identifier: Apache-2.0
"""Members require user certificates and the REST API's password from each other."""

from __future__ import annotations

import re
from pathlib import Path

import yaml
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.rest import get_api_credentials
from ansible_collections.holdfast.persistence.plugins.modules._patroni_prepare import compute_files_digest
from support.plans import PASSWORDS, probe, render_into


def test_member_presents_and_requires_credentials(tmp_path: Path) -> None:
    (tmp_path / "patroni").mkdir()
    render_into(tmp_path / "patroni", ["patroni/config.yml"], cluster_probe=probe(), **PASSWORDS)
    config = yaml.safe_load((tmp_path / "patroni/config.yml").read_text())
    rules = "\n".join(config["postgresql"]["pg_hba"])
    required = set(re.findall(r"hostssl \S+ (replicator|rewinder|dumper) .* clientcert=(\S+)", rules))
    assert required == {(user, "verify-full") for user in ("replicator", "rewinder", "dumper")}
    assert get_api_credentials(config) == f"holdfast:{PASSWORDS['cluster_patroni_password']}"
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
        seen.add(compute_files_digest([str(path) for path in paths]))
    assert len(seen) == 4
