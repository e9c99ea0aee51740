# SPDX-License-Identifier: Apache-2.0
"""Actors that lived in Azure recover in PostgreSQL, whatever was killed on the way."""

from __future__ import annotations

import datetime
import os
import random
import signal
import time

import azurite
import object_stores
import pytest
from azure.storage.blob import generate_account_sas
from azure_journal import SETS
from event_stores import DATA, JOURNALS
from run_module import fail_module, run_module, start

KILLS = int(os.environ.get("HOLDFAST_KILLS", "10"))


@pytest.fixture(scope="session")
def account(tmp_path_factory):
    """A storage account that holds every set in a table and a container of its name."""
    with azurite.running(tmp_path_factory.mktemp("azurite")) as emulator:
        yield {ids: emulator.put(ids, ids) for ids in SETS}


def killed(module, arguments, chance):
    """Start a module, and kill it at a random moment unless it ends before."""
    process = start(module, arguments)
    time.sleep(chance.uniform(0.3, 2.5))
    process.send_signal(signal.SIGKILL)
    process.communicate()


@pytest.mark.parametrize("journal", JOURNALS)
def test_actors_recover_what_they_wrote(server, witness, account, tmp_path, journal):
    mapping, ids = journal.partition("/")[2].split("-")
    server.make("target", journal, rows=False)
    reading = {**account[ids], "mapping": mapping, "folder": str(tmp_path), "part": 20}
    writing = server.arguments("target", tmp_path, "azure", mapping=mapping, batch=20)
    seed = random.randrange(10**6)
    print(f"seed {seed}")
    chance = random.Random(seed)
    for _kill in range(KILLS):
        killed("akka_azure_migrate", reading, chance)
    found = run_module("akka_azure_migrate", reading)
    for _kill in range(KILLS):
        killed("akka_import", writing, chance)
    run_module("akka_import", writing)
    assert found["foreign_snapshots"] == ({"account-2": "account-20"} if ids == "prefixes" else {})
    now = tmp_path / "now.json"
    words = ("akka", "read", "--mapping", mapping, "--ids", ids, "--streams", "30", "--out", str(now))
    witness.run(server, "target", *words)
    truth = (DATA / f"akka-azure/{ids}/truth.json").read_text()
    assert now.read_text() == truth.replace('"Mapping": "default"', f'"Mapping": "{mapping}"')


def test_a_way_that_does_not_lead_there_is_refused_in_words(account, tmp_path):
    options = {**account["plain"], "folder": str(tmp_path)}
    string = options["connection_string"]
    for change, words in (
        ({"table": "nowhere"}, "the account has no table nowhere"),
        ({"container": "nowhere"}, "the account has no container nowhere"),
        ({"connection_string": "AccountName=x"}, "the connection string is not one of a storage account"),
        ({"connection_string": string.replace("AccountKey=E", "AccountKey=F")}, "the account refuses to show its"),
        ({"connection_string": string.replace("127.0.0.1:", "127.0.0.1:1")}, "can't be reached"),
    ):
        assert words in fail_module("akka_azure_migrate", {**options, **change})
    assert list(tmp_path.glob("events/*")) == []


def signed(options, hours):
    """Return the options with a signature that ends in so many hours instead of the account's key."""
    signature = generate_account_sas(
        object_stores.AZURE_ACCOUNT,
        object_stores.AZURE_KEY,
        resource_types="sco",
        permission="rl",
        expiry=datetime.datetime.now(datetime.UTC) + datetime.timedelta(hours=hours),
        services="bt",
    )
    key = f"AccountKey={object_stores.AZURE_KEY}"
    return {
        **options,
        "connection_string": options["connection_string"].replace(key, f"SharedAccessSignature={signature}"),
    }


def test_a_signature_reads_until_it_expires(account, tmp_path):
    options = {**account["plain"], "folder": str(tmp_path)}
    words = fail_module("akka_azure_migrate", signed(options, -1))
    assert "the account refuses to show its" in words
    assert "has not expired" in words
    assert list(tmp_path.glob("events/*")) == []
    assert run_module("akka_azure_migrate", signed(options, 1))["events"] > 0
