# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The report as one file of HTML that needs no other and runs no script."""

from __future__ import annotations

import base64
import hashlib
import os
from collections.abc import Callable, Mapping, Sequence
from typing import Any

import jinja2

from ...module_utils.figures import size
from ...module_utils.findings import Finding
from . import backups, certificates, leadership, performance, slots, summary, topology, trends
from .drawing import Drawing, Shape
from .runbooks import page as runbook
from .terminal import job

FOLDER = os.path.dirname(__file__)
# Each picture is drawn for a desk and for a telephone; the style sheet shows one of them. Paper has the first.
WIDE, NARROW = 928.0, 340.0
Draw = Callable[[Mapping[str, Any], float], "Drawing | None"]
PICTURES: dict[str, Draw] = {
    "topology": topology.draw,
    "leadership": leadership.draw,
    "trends": trends.draw,
    "slots": slots.draw,
    "backups": backups.draw,
    "certificates": certificates.draw,
}


def render(model: Mapping[str, Any], findings: Sequence[Finding]) -> str:
    """Return the page for a model of status.model.build and the findings of status.verdict.judge.

    Whatever a server said is text there, never markup: the template escapes all of it.
    """
    environment = templates(FOLDER)
    environment.filters.update(size=size, runbook=runbook)
    style = read_style(os.path.join(FOLDER, "page.css"))
    return environment.get_template("page.html.j2").render(
        model=model,
        findings=summary.grouped(findings),
        headline=summary.headline(findings),
        facts=summary.facts(model),
        changes=leadership.changes(leadership.reigns(model["patroni"])),
        routes=summary.routes(model["asked"]),
        performance=performance.tables(model),
        shards=summary.shards(model["valkey"]),
        pictures={name: _both(draw, model) for name, draw in PICTURES.items()},
        jobs={(answer["host"], item["name"]): job(item) for answer in model["backup"] for item in answer["jobs"]},
        mark=_mark,
        style=style,
        digest=base64.b64encode(hashlib.sha256(style.encode()).digest()).decode(),
    )


def templates(folder: str) -> jinja2.Environment:
    """Return the engine for the pages of a folder. It escapes all values, and refuses those that are missing."""
    return jinja2.Environment(
        autoescape=True,
        undefined=jinja2.StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        loader=jinja2.FileSystemLoader(folder),
    )


def read_style(path: str) -> str:
    """Return a style sheet after the colours that all pages share."""
    texts = []
    for file in (os.path.join(FOLDER, "colours.css"), path):
        with open(file, encoding="utf-8") as stream:
            texts.append(stream.read())
    return "".join(texts)


def _both(draw: Draw, model: Mapping[str, Any]) -> dict[str, Drawing]:
    """Return a picture in both widths, nothing where there is nothing to show."""
    drawn = {"wide": draw(model, WIDE), "narrow": draw(model, NARROW)}
    return {name: drawing for name, drawing in drawn.items() if drawing is not None}


def _mark(state: str) -> Shape:
    """Return a sign of the topology for the legend."""
    return topology.mark(7, 7, state)
