# SPDX-License-Identifier: Apache-2.0
"""ansible-core 2.22 masks the value of a no_log option in all later output, so no such option may hold `{}`."""

from __future__ import annotations

from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.action._secret_store import ActionModule


@pytest.mark.parametrize(("destinations", "expected"), [({}, None), ({"stanza": "lab"}, '{"stanza": "lab"}')])
def test_host_without_destinations_receives_no_value(destinations: dict[str, str], expected: str | None) -> None:
    action: Any = ActionModule.__new__(ActionModule)
    action._execute_module = lambda _name, arguments, **_options: arguments

    arguments = action._run_on_host({"step": "download"}, {}, destinations=destinations)

    assert arguments == {"step": "download", "destinations": expected}
