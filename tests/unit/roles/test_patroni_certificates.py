# SPDX-License-Identifier: Apache-2.0
"""Patroni reads certificates anew if an option of TLS has changed (findings/patroni_reload_misses_certificates.sh)."""

from __future__ import annotations

import re
from pathlib import Path

from .rendering import play
from .role_files import ROOT, load


def test_an_option_of_tls_changes_with_each_file_that_patroni_reads(tmp_path: Path) -> None:
    (look,) = load(ROOT / "roles/patroni/tasks/certificates.yml")
    tell = {"ansible.builtin.debug": {"var": "__patroni_certificates_digest"}}
    steps = []
    for number, name in enumerate(["ca.crt", "postgresql.pem", "ca.crt", "valkey.pem"]):
        steps += [{"ansible.builtin.copy": {"dest": str(tmp_path / name), "content": str(number)}}, look, tell]
    done = play("patroni", {"block": steps}, cluster_tls_dir=str(tmp_path))
    assert done.returncode == 0, done.stdout + done.stderr
    *changed, same = re.findall(r"unused-\w+", done.stdout)
    assert len(set(changed)) == 3
    assert same == changed[-1]
