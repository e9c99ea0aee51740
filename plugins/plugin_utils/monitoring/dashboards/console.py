# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Render dashboards as console pages, which Prometheus serves over TLS on every Debian release."""

from __future__ import annotations

import json
import os
from pathlib import Path

from ..report.page import create_jinja_environment, read_stylesheet
from .definitions import DASHBOARDS
from .panels import Dashboard

DIRECTORY = os.path.dirname(__file__)


def render_console_files() -> dict[str, str]:
    """Return file contents by path, relative to the parent of Prometheus's `consoles` and `user` directories."""
    return {
        **{f"consoles/{dashboard.name}.html": render_page(dashboard) for dashboard in DASHBOARDS},
        "user/console.js": Path(DIRECTORY, "console.js").read_text(encoding="utf-8"),
        "user/console.css": read_stylesheet(os.path.join(DIRECTORY, "console.css")),
    }


def render_page(dashboard: Dashboard) -> str:
    """Render a dashboard page. Prometheus parses it as a Go template, so it must not contain double braces."""
    environment = create_jinja_environment(DIRECTORY)
    environment.filters["queries"] = lambda panel: json.dumps(
        [{"expression": query.expression, "legend": query.legend} for query in panel.queries]
    )
    return environment.get_template("console.html.j2").render(dashboard=dashboard, dashboards=DASHBOARDS)
