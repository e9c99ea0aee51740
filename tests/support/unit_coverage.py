# SPDX-License-Identifier: Apache-2.0
"""A pytest plugin that measures the statement coverage of `plugins/` and enforces a minimum for the planners.

The planners are the files whose docstring says "No I/O.". Tracing slows down all code on Python 3.11, so it is limited to the
imports of the collection and to the example-based unit tests. Leaving out the property-based tests also keeps the figures
independent of random input. Load the plugin with `-p support.unit_coverage`, and only when all traced tests run.
"""

from __future__ import annotations

import importlib
from collections import defaultdict
from collections.abc import Generator, Iterable, Mapping
from contextlib import nullcontext
from dataclasses import dataclass
from typing import Any

import coverage
import pytest

from support import ROOT, architecture, plugin

# Percent of the statements in all planners, and in the planners of each package.
MINIMUM = 90
PACKAGE_MINIMUM = 75
PAGE = ROOT / "docs/coverage.md"
HEADER = "| Package | Statements | Covered | Planner statements | Covered |"


@dataclass(frozen=True)
class FileCoverage:
    """The number of statements in one file, and how many of them ran."""

    package: str
    is_planner: bool
    statements: int
    covered: int


def calculate_percent(files: list[FileCoverage]) -> float:
    """Return the share of covered statements, rounded down to one decimal so that it never overstates."""
    return 1000 * sum(file.covered for file in files) // sum(file.statements for file in files) / 10


def group_by_package(files: Iterable[FileCoverage]) -> dict[str, list[FileCoverage]]:
    """Return the files of each package, sorted by package name."""
    packages = defaultdict(list)
    for file in files:
        packages[file.package].append(file)
    return dict(sorted(packages.items()))


def render_table(files: list[FileCoverage]) -> list[str]:
    """Return the lines of a Markdown table with one row for each package, and the total."""

    def render_cells(own: list[FileCoverage]) -> str:
        return f"{sum(file.statements for file in own):,} | {calculate_percent(own)}%" if own else "0 | n/a"

    groups = {f"`{package}`": own for package, own in group_by_package(files).items()} | {"Total": files}
    rows = (
        f"| {name} | {render_cells(own)} | {render_cells([file for file in own if file.is_planner])} |"
        for name, own in groups.items()
    )
    return [HEADER, "|---|--:|--:|--:|--:|", *rows]


def find_shortfalls(files: list[FileCoverage]) -> list[str]:
    """Return a message for each minimum that the planners miss."""
    planners = [file for file in files if file.is_planner]
    limits = [(package, own, PACKAGE_MINIMUM) for package, own in group_by_package(planners).items()]
    return [
        f"Unit tests cover {calculate_percent(own)}% of the planners in {name}. Expected at least {minimum}%."
        for name, own, minimum in [*limits, ("all packages", planners, MINIMUM)]
        if calculate_percent(own) < minimum
    ]


def is_traced(item: pytest.Item) -> bool:
    """Return whether a test counts toward coverage."""
    return bool(item.get_closest_marker("unit")) and not item.get_closest_marker("untraced")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.getgroup("holdfast").addoption(
        "--publish-coverage", action="store_true", help=f"run only the traced tests, and update docs/{PAGE.name}"
    )


def pytest_configure(config: pytest.Config) -> None:
    config.pluginmanager.register(CoverageRecorder(config))


class CoverageRecorder:
    """Traces tests in each process, and reports the combined result in the main one."""

    def __init__(self, config: pytest.Config) -> None:
        self._coverage = coverage.Coverage(data_file=None, config_file=False, include=[f"{ROOT}/plugins/*"])
        # An xdist worker may get no test that runs code of the collection.
        self._coverage.set_option("run:disable_warnings", ["no-data-collected"])
        self._worker_output: dict[str, Any] | None = getattr(config, "workeroutput", None)
        self._publishes = config.getoption("publish_coverage")
        self._worker_lines: list[Mapping[str, list[int]]] = []
        self._files: list[FileCoverage] = []

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection(self) -> None:
        # Importing here is much cheaper than tracing the collection of tests, and only one process has to do it.
        if self._worker_output is None:
            with self._coverage.collect():
                for name in architecture.read_sources():
                    importlib.import_module(architecture.PACKAGE + name.removesuffix("/__init__").replace("/", "."))

    @pytest.hookimpl(trylast=True)
    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Item]) -> None:
        if self._publishes:
            plugin.deselect(config, items, [item for item in items if not is_traced(item)])

    def _trace(self, item: pytest.Item) -> Generator[None]:
        with self._coverage.collect() if is_traced(item) else nullcontext():
            return (yield)

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> Generator[None]:
        return (yield from self._trace(item))

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None]:
        return (yield from self._trace(item))

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: Any, error: object) -> None:
        if not error:
            self._worker_lines.append(node.workeroutput["covered_lines"])

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        data = self._coverage.get_data()
        if self._worker_output is not None:
            self._worker_output["covered_lines"] = {path: data.lines(path) for path in data.measured_files()}
        elif session.exitstatus == pytest.ExitCode.OK:
            for lines in self._worker_lines:
                data.add_lines(lines)
            self._files = [file for file in map(self._analyze, architecture.read_sources().values()) if file.statements]
            if self._publishes:
                introduction = PAGE.read_text(encoding="utf-8").partition(HEADER)[0]
                PAGE.write_text(introduction + "\n".join(render_table(self._files)) + "\n", encoding="utf-8")
            if find_shortfalls(self._files):
                session.exitstatus = pytest.ExitCode.TESTS_FAILED

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        if self._files:
            terminalreporter.section("unit test coverage")
            terminalreporter.write_line("\n".join(render_table(self._files)))
            for message in find_shortfalls(self._files):
                terminalreporter.write_line(message, red=True)

    def _analyze(self, source: architecture.Source) -> FileCoverage:
        _path, statements, _excluded, missing, _ranges = self._coverage.analysis2(str(source.path))
        return FileCoverage(source.directory, source.is_declared_pure, len(statements), len(statements) - len(missing))
