# SPDX-License-Identifier: Apache-2.0
"""A password or passphrase that is empty is one that is not given: the role takes the secret that preflight asks for."""

from __future__ import annotations

import re
from typing import Any

import jinja2
import pytest
import yaml

from .role_files import ROOT


def passphrase(repository: dict[str, Any]) -> str:
    """Return what pgBackRest's file says for a repository."""
    text = (ROOT / "roles/pgbackrest/templates/pgbackrest.conf.j2").read_text(encoding="utf-8")
    (expression,) = re.findall(r"-cipher-pass=(\{\{.*\}\})", text)
    return render(expression, repository=repository)


def told(place: dict[str, Any]) -> dict[str, Any]:
    """Return what the backup jobs are told for a place elsewhere."""
    places = yaml.safe_load((ROOT / "roles/backup/vars/main.yml").read_text(encoding="utf-8"))["__backup_places"]
    return yaml.safe_load(render(places, backup_offsite=[place]))[0]


def crypt_password(place: dict[str, Any]) -> str:
    return told(place)["crypt_password"]


def render(text: str, **variables: Any) -> str:
    environment = jinja2.Environment()
    environment.filters["combine"] = lambda one, other: {**one, **other}
    return environment.from_string(text).render(
        lookup=lambda _plugin, name, dir: f"secret {name}", cluster_secrets_dir="/secrets", **variables
    )


@pytest.mark.parametrize(
    ("read", "option", "name"),
    [(passphrase, "passphrase", "pgbackrest_x"), (crypt_password, "crypt_password", "offsite_x")],
)
def test_an_empty_one_is_not_given(read: Any, option: str, name: str) -> None:
    assert read({"name": "x", option: "own"}) == "own"
    assert read({"name": "x", option: ""}) == f"secret {name}"
    assert read({"name": "x"}) == f"secret {name}"


def test_the_secret_of_a_place_in_the_clear_keys_its_digests() -> None:
    place = {"name": "x", "encrypt": False}
    assert told(place) == {**place, "digest_key": "secret offsite_x"}
