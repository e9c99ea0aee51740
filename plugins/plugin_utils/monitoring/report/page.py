# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Render the report as a self-contained HTML file without scripts."""

from __future__ import annotations

import base64
import hashlib
import os
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import jinja2

from ....module_utils.formatting import format_size
from ....module_utils.health import Finding
from ....module_utils.monitoring.rules import find_runbook
from . import (
    backup_chart,
    certificate_chart,
    leader_chart,
    performance,
    slot_chart,
    summary,
    topology_chart,
    trend_chart,
)
from .drawing import Chart
from .terminal import format_backup_job

DIRECTORY = os.path.dirname(__file__)
# Each chart is drawn at desktop and mobile widths, and the style sheet selects one. Print uses the desktop width.
WIDE, NARROW = 928.0, 340.0
DrawChart = Callable[[Mapping[str, Any], float], Chart | None]
CHARTS: dict[str, DrawChart] = {
    "topology": topology_chart.draw_chart,
    "leadership": leader_chart.draw_chart,
    "trends": trend_chart.draw_chart,
    "slots": slot_chart.draw_chart,
    "backups": backup_chart.draw_chart,
    "certificates": certificate_chart.draw_chart,
}


def render_report(model: Mapping[str, Any], findings: Sequence[Finding]) -> str:
    """Render the page from the results of build_cluster_status and check_cluster.

    The template escapes all server-supplied values.
    """
    environment = create_jinja_environment(DIRECTORY)
    environment.filters.update(size=format_size, runbook=find_runbook)
    style = read_stylesheet(os.path.join(DIRECTORY, "page.css"))
    return environment.get_template("page.html.j2").render(
        model=model,
        findings=summary.merge_similar_findings(findings),
        headline=summary.summarize_health(findings),
        facts=summary.summarize_engines(model),
        changes=leader_chart.describe_leader_changes(leader_chart.list_leader_terms(model["patroni"])),
        routes=summary.tabulate_route_probes(model["asked"]),
        performance=performance.build_tables(model),
        shards=summary.group_nodes_by_shard(model["valkey"]),
        pictures={name: _draw_wide_and_narrow(draw, model) for name, draw in CHARTS.items()},
        jobs={
            (answer["host"], item["name"]): format_backup_job(item)
            for answer in model["backup"]
            for item in answer["jobs"]
        },
        mark=partial(topology_chart.draw_state_marker, 7, 7),
        style=style,
        digest=base64.b64encode(hashlib.sha256(style.encode()).digest()).decode(),
    )


def create_jinja_environment(directory: str) -> jinja2.Environment:
    """Return a Jinja environment for a directory, with autoescaping and errors on undefined variables."""
    return jinja2.Environment(
        autoescape=True,
        undefined=jinja2.StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        loader=jinja2.FileSystemLoader(directory),
    )


def read_stylesheet(path: str) -> str:
    """Return a style sheet with the shared color definitions prepended."""
    return "".join(Path(file).read_text(encoding="utf-8") for file in (os.path.join(DIRECTORY, "colors.css"), path))


def _draw_wide_and_narrow(draw: DrawChart, model: Mapping[str, Any]) -> dict[str, Chart]:
    """Draw a chart at both widths. Return an empty dict if there is no data."""
    drawn = {"wide": draw(model, WIDE), "narrow": draw(model, NARROW)}
    return {name: drawing for name, drawing in drawn.items() if drawing is not None}
