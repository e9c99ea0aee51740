# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Render Grafana dashboards for import or provisioning (schema 39, Grafana 10.4 and later). No I/O."""

from __future__ import annotations

import json
import re
from typing import Any

from .panels import BARS, LINES, LIST, WINDOW, Dashboard, Panel, PanelQuery

SCHEMA = 39
# Grafana's page is 24 columns wide.
COLUMNS, WIDTH, HEIGHT = 24, 12, 8
SOURCE = {"type": "prometheus", "uid": "${datasource}"}
DATASOURCE_VARIABLE = {"name": "datasource", "type": "datasource", "query": "prometheus", "label": "Prometheus"}
TYPES = {LINES: "timeseries", BARS: "state-timeline", LIST: "bargauge"}
UNITS = {"": "short", "bytes": "bytes", "bytes/s": "Bps", "seconds": "s", "share": "percentunit", "1/s": "ops"}


def render_dashboard(dashboard: Dashboard) -> str:
    """Return a dashboard as JSON."""
    return json.dumps(_build_dashboard(dashboard), indent=2) + "\n"


def _build_dashboard(dashboard: Dashboard) -> dict[str, Any]:
    return {
        "uid": f"holdfast-{dashboard.name}",
        "title": f"Holdfast: {dashboard.title}",
        "tags": ["holdfast"],
        "timezone": "utc",
        "editable": False,
        "schemaVersion": SCHEMA,
        "refresh": "30s",
        "time": {"from": "now-6h", "to": "now"},
        "templating": {"list": [DATASOURCE_VARIABLE, _build_cluster_variable()]},
        "links": [
            {"type": "dashboards", "title": "Holdfast", "tags": ["holdfast"], "keepTime": True, "includeVars": True}
        ],
        "panels": [_build_panel(panel, number) for number, panel in enumerate(dashboard.panels)],
    }


def _build_cluster_variable() -> dict[str, Any]:
    query = "label_values(holdfast_build_info, cluster)"
    return {
        "name": "cluster",
        "type": "query",
        "label": "Cluster",
        "datasource": SOURCE,
        "definition": query,
        "query": {"query": query, "refId": "cluster"},
        "refresh": 2,
        "sort": 1,
    }


def _build_panel(panel: Panel, number: int) -> dict[str, Any]:
    row, column = divmod(number * WIDTH, COLUMNS)
    return {
        "id": number + 1,
        "type": TYPES[panel.kind],
        "title": panel.title,
        "description": panel.text,
        "datasource": SOURCE,
        "gridPos": {"x": column, "y": row * HEIGHT, "w": WIDTH, "h": HEIGHT},
        "fieldConfig": {"defaults": _build_field_defaults(panel), "overrides": []},
        "options": _build_panel_options(panel),
        "targets": [_build_query_target(query, index, panel.kind) for index, query in enumerate(panel.queries)],
    }


def _build_field_defaults(panel: Panel) -> dict[str, Any]:
    unit: dict[str, Any] = {"unit": UNITS[panel.unit]}
    if panel.kind == BARS:
        shown = {"0": {"text": "no", "color": "transparent"}, "1": {"text": "yes", "color": "green"}}
        return {**unit, "mappings": [{"type": "value", "options": shown}], "custom": {"fillOpacity": 70}}
    return {**unit, "min": 0} if panel.kind == LINES else unit


def _build_panel_options(panel: Panel) -> dict[str, Any]:
    if panel.kind == LIST:
        return {"orientation": "horizontal", "displayMode": "basic", "reduceOptions": {"calcs": ["lastNotNull"]}}
    if panel.kind == BARS:
        return {"showValue": "never", "legend": {"showLegend": False}}
    return {"legend": {"showLegend": True, "displayMode": "list", "placement": "bottom"}, "tooltip": {"mode": "multi"}}


def _build_query_target(query: PanelQuery, index: int, kind: str) -> dict[str, Any]:
    return {
        "refId": chr(ord("A") + index),
        "datasource": SOURCE,
        "expr": query.expression.replace(WINDOW, "$__rate_interval"),
        "legendFormat": re.sub(r"\{(\w+)\}", r"{{\1}}", query.legend),
        "instant": kind == LIST,
        "range": kind != LIST,
    }
