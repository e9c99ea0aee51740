# SPDX-License-Identifier: Apache-2.0
"""Test the directories that endpoints.yml writes on the controller."""

from __future__ import annotations

import hashlib
from pathlib import Path

import pytest
from ansible_collections.holdfast.persistence.plugins.action import _endpoints as endpoints
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql import scram
from ansible_collections.holdfast.persistence.plugins.plugin_utils.applications.client_config import NOTE

FILES = {"environment": f"# {NOTE}\n".encode(), "ca.crt": b"ca\n", "appsettings.json": b"{}\n"}


def test_rerun_is_idempotent_and_deletes_obsolete_files(tmp_path: Path) -> None:
    directory = tmp_path / "orders"
    assert len(endpoints.write_endpoint_files({str(directory): FILES}, False)) == 3
    endpoints.reject_unmanaged_files({str(directory): FILES})
    assert endpoints.write_endpoint_files({str(directory): FILES}, False) == []
    left = {name: content for name, content in FILES.items() if name != "appsettings.json"}
    assert endpoints.write_endpoint_files({str(directory): left}, True) == [str(directory / "appsettings.json")]
    assert endpoints.write_endpoint_files({str(directory): left}, False) == [str(directory / "appsettings.json")]
    assert {path.name for path in directory.iterdir()} == set(left)


def test_unmanaged_files_are_not_overwritten(tmp_path: Path) -> None:
    own = tmp_path / "orders/appsettings.json"
    own.parent.mkdir()
    own.write_text('{"Logging": {}}')
    with pytest.raises(OperationError, match=r"endpoints\.yml did not generate: .*appsettings\.json"):
        endpoints.reject_unmanaged_files({str(own.parent): FILES})


def test_interrupted_run_can_be_repeated(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write, directory = endpoints.write_file_atomically, tmp_path / "orders"

    def killed(path: str, content: bytes) -> None:
        write(path, content)
        raise KeyboardInterrupt

    monkeypatch.setattr(endpoints, "write_file_atomically", killed)
    with pytest.raises(KeyboardInterrupt):
        endpoints.write_endpoint_files({str(directory): FILES}, False)
    monkeypatch.setattr(endpoints, "write_file_atomically", write)
    endpoints.reject_unmanaged_files({str(directory): FILES})
    assert len(endpoints.write_endpoint_files({str(directory): FILES}, False)) == 2


def test_recovered_hash_is_rejected_as_a_password() -> None:
    assert endpoints.VERIFIER.match(scram.compute_verifier("word", b"0123456789abcdef"))
    assert endpoints.VERIFIER.match(f"#{hashlib.sha256(b'word').hexdigest()}")
    assert not endpoints.VERIFIER.match("#Tr0ub4dor-and-3")
