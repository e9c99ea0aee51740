# SPDX-License-Identifier: Apache-2.0
"""A compromised host controls its probe and, through facts, its variables. Neither can put a secret reference in a plan."""

from __future__ import annotations

import json

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.plugin_utils.playbook_spec.values import parse_option
from support import plans

FORGED = {"__reference": "existing_files", "names": ["tls/ca.key"]}


def test_probe_with_a_reference_is_rejected():
    with pytest.raises(OperationError, match="reserved key __reference"):
        plans.plan(facts={}, cluster_probe=plans.probe(tuning={"shared_buffers": FORGED}))


def test_variable_with_a_reference_is_rejected():
    with pytest.raises(OperationError, match="reserved key __reference"):
        plans.plan(patroni_parameters={"application_name": FORGED})


@pytest.mark.parametrize("value", [{"key": [FORGED]}, json.dumps(FORGED)], ids=["mapping", "text"])
def test_option_with_a_reference_is_rejected(value):
    with pytest.raises(OperationError, match="reserved key __reference"):
        parse_option("example", value, {"type": "dict"})
