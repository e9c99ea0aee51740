# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Render samples in the Prometheus text exposition format. No I/O.

Source: https://prometheus.io/docs/instrumenting/exposition_formats/ (text format 0.0.4).
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True)
class Family:
    """A metric family with its help text and label names. `is_counter` is true for a counter and false for a gauge."""

    text: str
    labels: tuple[str, ...] = ()
    is_counter: bool = False


@dataclass(frozen=True)
class Sample:
    """A metric value. `labels` must contain every label defined by the named family."""

    name: str
    value: float
    labels: Mapping[str, str] = field(default_factory=dict)


def render_exposition_text(families: Mapping[str, Family], samples: Iterable[Sample]) -> str:
    """Render samples in family order, omitting empty families.

    Raises ValueError if a sample's labels do not match its family, because that would create a different series.
    """
    found: dict[str, list[Sample]] = {name: [] for name in families}
    for sample in samples:
        if set(sample.labels) != set(families[sample.name].labels):
            raise ValueError(
                f"{sample.name} requires the labels {', '.join(families[sample.name].labels)}, got {sample}."
            )
        found[sample.name].append(sample)
    return "".join(_render_family(name, families[name], lines) for name, lines in found.items() if lines)


def _render_family(name: str, family: Family, samples: Iterable[Sample]) -> str:
    kind = "counter" if family.is_counter else "gauge"
    head = f"# HELP {name} {_escape_text(family.text)}\n# TYPE {name} {kind}\n"
    return head + "".join(f"{name}{_render_labels(sample.labels)} {sample.value:.15g}\n" for sample in samples)


def _render_labels(labels: Mapping[str, str]) -> str:
    pairs = (f'{name}="{_escape_text(value).replace(chr(34), chr(92) + chr(34))}"' for name, value in labels.items())
    return "{" + ",".join(pairs) + "}" if labels else ""


def _escape_text(text: str) -> str:
    return text.replace("\\", "\\\\").replace("\n", "\\n")
