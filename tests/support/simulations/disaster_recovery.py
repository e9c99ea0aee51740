# SPDX-License-Identifier: Apache-2.0
"""The members of restore_postgresql.py after the loss of all data, with one Valkey host and a backup host."""

from __future__ import annotations

import json
from typing import Any

from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import Values

from . import restore_postgresql


class Hosts(restore_postgresql.Hosts):
    """records has each host's recovery record."""

    playbook = "disaster_recovery"

    def __init__(self) -> None:
        super().__init__()
        members = self.groups["postgresql"]
        self.groups = {
            **self.groups,
            "all": [*members, "backup1"],
            "etcd": members,
            "valkey": ["b"],
            "backup": ["backup1"],
        }
        self.records: dict[str, Any] = {}
        self.has_etcd_data, self.valkey_data, self.valkey_backups = False, "", ["first"]
        self.lose_data()

    def assert_safe(self, fault: str) -> None:
        assert self.records or not any(member.data for member in self.members) or self.valkey_data

    def assert_complete(self) -> None:
        super().assert_complete()
        assert (self.records, self.valkey_data) == ({}, "first")

    def rerun(self) -> None:
        # The recovery is complete once no host has the record.
        if self.records or not self.valkey_data:
            self.run()

    def host_probe(self, host: str, arguments: Values) -> Values:
        has_data = any(member.data for member in self.members if member.name == host)
        return {
            "recovery": self.records.get(host, {}),
            "postgresql_dirs": [{"version": "17" if has_data else ""}],
            "valkey_dirs": [{"populated": bool(self.valkey_data)}],
            "etcd_dirs": [{"populated": self.has_etcd_data}],
        }

    def run_plays_before(self, stage: Any) -> None:
        super().run_plays_before(stage)
        if stage.name == "restore_valkey" and not self.check_mode:
            self.valkey_data = self.valkey_data or "empty"

    def backup_command(self, host: str, arguments: Values) -> Values:
        return {"output": {"label": self.valkey_backups[-1], "moment": "noon"}}

    def valkey_restore(self, host: str, arguments: Values) -> Values:
        # A restore backs up the keys that it finds, and that backup is newer.
        self.valkey_backups.append("safety")
        self.allow_interruption()
        self.valkey_data = arguments["label"]
        return {"key_count": 1, "label": arguments["label"]}

    def service(self, host: str, arguments: Values) -> None:
        if "units" in arguments:
            super().service(host, arguments)
        elif "files" in arguments and not self.check_mode:
            self.records[host] = json.loads(arguments["files"][0]["content"])
        elif not self.check_mode:
            self.records.pop(host, None)
