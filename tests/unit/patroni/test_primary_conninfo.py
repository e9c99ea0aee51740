# SPDX-License-Identifier: Apache-2.0
"""Only a replica's upstream server is replaced in the line that Patroni wrote."""

from __future__ import annotations

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.patroni.primary_conninfo import (
    find_passfile,
    replace_passfile_address,
    rewrite_primary_conninfo,
)

WRITTEN = """hot_standby = 'on'
primary_conninfo = 'dbname=postgres user=replicator passfile=/x host=192.0.2.12 port=5432 sslmode=verify-full'
primary_slot_name = 'node3'
"""


def test_upstream_is_replaced() -> None:
    assert rewrite_primary_conninfo(WRITTEN, "192.0.2.11", 5433) == WRITTEN.replace(
        "192.0.2.12 port=5432", "192.0.2.11 port=5433"
    )


def test_same_upstream_changes_nothing() -> None:
    assert rewrite_primary_conninfo(WRITTEN, "192.0.2.12", 5432) == WRITTEN


def test_line_boundaries_and_ipv6_are_supported() -> None:
    assert (
        rewrite_primary_conninfo("primary_conninfo = 'host=fd00::1 port=5432'\n", "fd00::2", 5432)
        == "primary_conninfo = 'host=fd00::2 port=5432'\n"
    )


@pytest.mark.parametrize(
    "text",
    [
        "",
        "#primary_conninfo = 'host=192.0.2.12 port=5432'\n",
        "primary_conninfo = 'hostaddr=192.0.2.12 port=5432'\n",
        "primary_conninfo = 'service=primary'\nx = 'host=192.0.2.12 port=5432'\n",
    ],
)
def test_configuration_without_an_upstream_is_an_error(text: str) -> None:
    with pytest.raises(OperationError):
        rewrite_primary_conninfo(text, "192.0.2.11", 5432)


def test_passfile_is_found() -> None:
    assert find_passfile(WRITTEN) == "/x"
    assert find_passfile("primary_conninfo = 'host=192.0.2.12 port=5432'\npassfile=/y\n") == ""


@pytest.mark.parametrize(
    ("before", "host", "after"),
    [
        ("192.0.2.12:5432:*:replicator:a:b\\:c\n", "192.0.2.11", "192.0.2.11:5433:*:replicator:a:b\\:c\n"),
        ("fd00\\:\\:2:5432:*:replicator:x\n", "fd00::1", "fd00\\:\\:1:5433:*:replicator:x\n"),
        ("", "192.0.2.11", ""),
    ],
)
def test_passfile_entry_is_updated_for_the_new_upstream(before: str, host: str, after: str) -> None:
    assert replace_passfile_address(before, host, 5433) == after
