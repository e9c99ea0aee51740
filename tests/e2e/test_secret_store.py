# SPDX-License-Identifier: Apache-2.0
"""The secret store on bare hosts, which need no services to keep it. test_disposable_controllers.py covers a running cluster."""

from __future__ import annotations

import functools
import json
import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest
from support import secret_store, workload
from support.lab import Lab, eventually
from support.snapshots import BARE

pytestmark = pytest.mark.snapshot(BARE)
COPY = "/var/lib/holdfast/secrets/lab.vault"
FIRST, SECOND = "FirstValueOfAnImportedSecret0001", "SecondValueOfAnImportedSecret002"


def write_secrets(directory: Path, **values: str) -> Path:
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    for name, value in values.items():
        (directory / name).write_text(f"{value}\n")
    return directory


def read_copies(lab: Lab) -> set[str]:
    return {host.file(COPY).content_string for host in lab.all_hosts.values()}


def use_passphrase(path: Path) -> dict[str, str]:
    """Return the environment of a run whose only vault password is in this file."""
    return {"ANSIBLE_VAULT_PASSWORD_FILE": str(path)}


@pytest.mark.e2e("secrets", seconds=70)
def test_controllers_share_one_store(lab: Lab, tmp_path: Path) -> None:
    # The directory of release 0.3 is moved into the store.
    write_secrets(lab.secrets, etcd_root=FIRST)
    assert lab.play("secrets", "--check").returncode == 0 and (lab.secrets / "etcd_root").exists()
    assert lab.play("secrets", environment={"HOLDFAST_OPERATOR": "ana"}).changes
    assert {path.name for path in lab.secrets.iterdir()} == {".gitignore", "secrets.vault"}
    (first,) = read_copies(lab)
    assert secret_store.decrypt(first) == {"etcd_root": f"{FIRST}\n".encode()}

    # A colleague changes a secret and the passphrase, while a host is down.
    new, source = tmp_path / "new.passphrase", write_secrets(tmp_path / "import", etcd_root=SECOND)
    colleague: dict[str, Any] = {
        "cluster_secrets_dir": tmp_path / "colleague",
        "cluster_hosts_down": ["node1"],
        "secrets_import": source,
    }
    workload.assert_rejected(lab, "would replace etcd_root", "secrets", **colleague)
    lab.play("secrets", confirm_secrets="lab", secrets_new_passphrase_file=new, **colleague)
    assert len(copies := read_copies(lab)) == 2

    # The old passphrase still opens the first controller's copy and that of node1, but they are outdated.
    done = lab.play("secrets", expect="failure")
    assert (
        done.failures.count("No vault password opens the secret store in backup1:") == 1 and read_copies(lab) == copies
    )
    write_secrets(lab.secrets, etcd_root=FIRST)
    # The JSON callback loses this warning.
    readable = {**use_passphrase(new), "ANSIBLE_STDOUT_CALLBACK": "holdfast.persistence.readable"}
    done = lab.play("secrets", "--limit=all", secrets_export=["etcd_*"], environment=readable)
    assert "are ignored, because the secret store has other values for etcd_root" in " ".join(done.stderr.split())
    assert (lab.secrets / "export/etcd_root").read_text() == f"{SECOND}\n"
    assert read_copies(lab) == copies - {first} == {(lab.secrets / "secrets.vault").read_text()}
    view: list[str | Path] = ["ansible-vault", "view", lab.secrets / "secrets.vault"]
    shown = subprocess.check_output(view, env=os.environ | use_passphrase(new), stdin=subprocess.DEVNULL)
    assert json.loads(shown)["files"] == {"etcd_root": f"{SECOND}\n"}

    runs = lab.all_hosts["node2"].check_output("journalctl --output=cat --identifier=holdfast-run")
    assert runs.count('"unfinished"') == 4
    ended = [run for run in map(json.loads, runs.splitlines()) if run["result"] != "unfinished"]
    assert [run["result"] for run in ended] == ["succeeded", "unchanged", "succeeded", "succeeded"]
    assert (ended[0]["operator"], ended[0]["playbook"]) == ("ana", "secrets.yml") and FIRST not in runs


def test_secret_is_not_used_unless_most_hosts_have_stored_it(lab: Lab, tmp_path: Path) -> None:
    lab.play("secrets", secrets_import=write_secrets(tmp_path / "import", etcd_root=FIRST))
    before = (lab.secrets / "secrets.vault").read_text()
    for name in ("node2", "node3"):
        lab.hosts[name].check_output("mount --bind -o ro /var/lib/holdfast/secrets /var/lib/holdfast/secrets")
    done = lab.play("secrets", expect="failure", secrets_import=write_secrets(tmp_path / "more", patroni=SECOND))
    assert "could not be saved on node2, node3" in done.failures
    assert (lab.secrets / "secrets.vault").read_text() == before


def test_diverged_copies_are_reported_and_kept(lab: Lab, tmp_path: Path) -> None:
    lab.play("secrets", secrets_import=write_secrets(tmp_path / "import", etcd_root=FIRST))
    for name, host in zip(("one", "two"), ("node1", "node2"), strict=True):
        down = [other for other in lab.all_hosts if other != host]
        own: dict[str, Any] = {"cluster_secrets_dir": tmp_path / f"{name}-controller", "cluster_hosts_down": down}
        lab.play("secrets", secrets_import=write_secrets(tmp_path / name, patroni=FIRST + name), **own)
    copies = read_copies(lab)
    workload.assert_rejected(lab, "has diverged from the one in", "secrets")
    assert read_copies(lab) == copies


def test_killed_run_leaves_no_decrypted_file(lab: Lab, tmp_path: Path) -> None:
    lab.play("secrets", secrets_import=write_secrets(tmp_path / "import", etcd_root=FIRST))
    shutil.rmtree(lab.secrets)

    def find_secret() -> str:
        command: list[str | Path] = [
            "grep",
            "--recursive",
            "--files-with-matches",
            FIRST,
            "/dev/shm",
            Path.home() / ".ansible/tmp",
            lab.secrets,
        ]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout

    assert not lab.interrupt(0, "secrets", after="Acquire the run lock on the other hosts").finished
    assert eventually(find_secret, "".__eq__, 5) == ""
    read_runs = functools.partial(lab.hosts["node1"].check_output, "journalctl --output=cat --identifier=holdfast-run")
    assert '"interrupted"' in eventually(read_runs, lambda text: '"interrupted"' in text, 10)
