# SPDX-License-Identifier: Apache-2.0
"""The requests that the export playbooks send to holdfast-backup."""

from __future__ import annotations

import pytest
import yaml
from ansible_collections.holdfast.persistence.plugins.module_utils.events import export
from support import ROOT


class RecordingRequest(dict):
    """A request that records which of its keys are read."""

    def __init__(self, **values):
        super().__init__(values)
        self.read = set()

    def get(self, key, default=None):
        self.read.add(key)
        return super().get(key, default)


@pytest.mark.parametrize("playbook", ["events_export", "akka_export"])
def test_every_option_that_the_playbook_sends_is_read(playbook):
    tasks = yaml.safe_load((ROOT / f"playbooks/{playbook}.yml").read_text(encoding="utf-8"))[-1]["tasks"]
    module = "holdfast.persistence._backup_command"
    (sent,) = (task[module]["request"] for task in tasks if module in task)
    request = RecordingRequest(kind=sent["kind"], archive="orders")
    export.parse_export_options(request)
    # These two select the server.
    assert sent.keys() - request.read == {"database", "source"}
