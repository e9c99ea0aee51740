# SPDX-License-Identifier: Apache-2.0
"""The connection options that valkey-yield takes from a server's configuration."""

from __future__ import annotations

import runpy

from support import ROOT


def test_private_key_may_be_in_a_separate_file() -> None:
    build = runpy.run_path(str(ROOT / "roles/valkey/files/valkey_yield.py"))["build_connection_options"]
    options = build({"tls-replication": "yes", "tls-cert-file": "/tls/server.crt", "tls-key-file": "/tls/server.key"})
    assert (options.client_cert, options.client_key) == ("/tls/server.crt", "/tls/server.key")
