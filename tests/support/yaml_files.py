# SPDX-License-Identifier: Apache-2.0
"""Parse YAML with libyaml, which is about ten times as fast as `yaml.safe_load`."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import yaml


def parse_yaml(text: str) -> Any:
    """Return the content of a YAML document."""
    return yaml.load(text, yaml.CSafeLoader)


def read_yaml(path: Path) -> Any:
    """Return the content of a YAML file."""
    return parse_yaml(path.read_text(encoding="utf-8"))
