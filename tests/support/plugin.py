# SPDX-License-Identifier: Apache-2.0
"""The pytest plugin of every test run: tiers, feature markers, artifacts of failed tests, and the results page."""

from __future__ import annotations

import os
import time
from collections.abc import Generator
from pathlib import Path

import pytest

from support import ROOT, artifacts, playbook, results
from support.changes import run_git
from support.results import FAILED, NOT_RUN, PASSED, Result
from support.time_limit import TimeLimit, get_marker

TIERS = ("test", "e2e", "e2e-full")
# The playbooks that CI cannot run, and the file whose tests run each of them in `make e2e-full`.
FULL_ONLY = {
    "adopt": "test_adopt.py",
    "akka_azure_migrate": "test_azure_migration.py",
    "demote_cluster": "test_standby_cluster.py",
    "init": "test_init.py",
    "promote_cluster": "test_standby_cluster.py",
    "upgrade_postgresql": "test_upgrade_postgresql.py",
    "upgrade_release": "test_upgrade_release.py",
}
# The tests directly in these directories mostly analyze files or start Ansible.
UNTRACED_DIRECTORIES = {ROOT / "tests" / name for name in ("unit", "unit/docs", "unit/playbooks", "unit/roles")}
# The name of the lab that a test uses, set by the lab fixture; and whether the test has failed so far.
LAB_NAME = pytest.StashKey[str]()
HAS_FAILED = pytest.StashKey[bool]()


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("holdfast")
    group.addoption("--tier", choices=TIERS, help="run only the tests of this make target")
    group.addoption(
        "--results", type=Path, help="record results on this page, and skip the tests that it lists as passed"
    )
    group.addoption("--since", default="", help="with --results: also rerun the tests that passed before this commit")
    group.addoption("--deadline", type=int, help="leave out the tests that would end after this Unix time")
    group.addoption("--base", default="", help="the commit that changed files are compared with")
    group.addoption("--keep-lab", action="store_true", help="leave the test lab running when the run ends")


def list_feature_markers(path: Path) -> list[str]:
    """Return the markers that follow from a test file's location: its kind, and its feature or engine."""
    parts = path.relative_to(ROOT).parts if path.is_relative_to(ROOT) else ()
    match parts:
        case ("tests", "e2e", name):
            return [Path(name).stem.removeprefix("test_")]
        case ("tests", "module", engine, _name):
            return ["module", engine]
        case ("tests", "unit" | "packaging" as kind, *_rest):
            return [kind]
    return []


def find_tier(markers: set[str]) -> str:
    """Return the make target that runs a test with these markers."""
    if "e2e_full" in markers:
        return "e2e-full"
    if markers & {"unit", "packaging", "test"}:
        return "test"
    return "e2e" if markers & {"module", "e2e"} else "e2e-full"


def pytest_configure(config: pytest.Config) -> None:
    for name in sorted({name for path in (ROOT / "tests").rglob("test_*.py") for name in list_feature_markers(path)}):
        config.addinivalue_line("markers", f"{name}: set from the location of the test file")
    if page := config.getoption("results"):
        config.pluginmanager.register(ResultsPage(page, config.getoption("since")))
    base = config.getoption("base")
    if base and run_git("rev-parse", "--verify", f"{base}^{{commit}}").returncode:
        raise pytest.UsageError(f"BASE={base} is not a commit. Give a commit, branch or tag, or omit it.")
    if deadline := config.getoption("deadline"):
        config.pluginmanager.register(TimeLimit(deadline, base), "time_limit")


def deselect(config: pytest.Config, items: list[pytest.Item], unwanted: list[pytest.Item]) -> None:
    """Remove tests from the run and count them as deselected."""
    config.hook.pytest_deselected(items=unwanted)
    removed = set(unwanted)
    items[:] = [item for item in items if item not in removed]


def add_automatic_markers(item: pytest.Item) -> None:
    """Add the markers that follow from a test's location, kind and fixtures."""
    for name in list_feature_markers(item.path):
        item.add_marker(name)
    is_property_based = hasattr(getattr(item, "obj", None), "is_hypothesis_test")
    if item.path.parent in UNTRACED_DIRECTORIES or (is_property_based and item.get_closest_marker("unit")):
        item.add_marker("untraced")
    if "lab" in getattr(item, "fixturenames", ()):
        item.add_marker("lab")
    if item.get_closest_marker("dotnet") and not os.environ.get("HOLDFAST_DOTNET_CLIENT"):
        item.add_marker(
            pytest.mark.skip("not run: set HOLDFAST_DOTNET_CLIENT to the .NET client (tests/dotnet/README.md)")
        )


def check_markers(items: list[pytest.Item]) -> None:
    """Reject an `e2e` tier in which a playbook has no test, or a lab test has no duration."""
    tested = {name for item in items for name in get_marker(item).args}
    if missing := sorted({path.stem for path in ROOT.glob("playbooks/*.yml")} - FULL_ONLY.keys() - tested):
        raise pytest.UsageError(
            f"No `e2e` marker names these playbooks: {', '.join(missing)}. Add tests to tests/e2e/test_playbooks.py."
        )
    for item in items:
        if item.get_closest_marker("lab") and not get_marker(item).kwargs.get("seconds"):
            raise pytest.UsageError(f"{item.nodeid} has no duration. Add seconds=N to its `e2e` marker.")


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> Generator[None]:
    for item in items:
        add_automatic_markers(item)
    if wanted := config.getoption("tier"):
        deselect(config, items, [item for item in items if find_tier({m.name for m in item.iter_markers()}) != wanted])
    if wanted == "e2e":
        if ROOT / "tests/e2e" in (Path(argument).resolve() for argument in config.args):
            check_markers(items)
        # Tests that can share a running lab come first, which saves restoring the snapshot.
        items.sort(
            key=lambda item: (not item.get_closest_marker("snapshot"), not item.get_closest_marker("nondestructive"))
        )
    elif wanted == "e2e-full":
        reuse = ("nondestructive", "shared")
        items.sort(key=lambda item: (item.path, [not item.get_closest_marker(name) for name in reuse]))
    page = next((plugin for plugin in config.pluginmanager.get_plugins() if isinstance(plugin, ResultsPage)), None)
    if page:
        page.list_tests(items, complete=not any("::" in argument for argument in config.args))
    # pytest applies -m and -k here.
    yield
    if wanted and not items:
        raise pytest.UsageError(
            f"No test of `make {wanted}` matches the selection. `pytest --markers` lists the markers;"
            " the test may belong to another tier (docs/testing.md)."
        )
    if page:
        deselect(config, items, [item for item in items if page.has_passed(item.nodeid)])
    if limit := config.pluginmanager.get_plugin("time_limit"):
        limit.sort(items)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
    playbook.EXECUTED.clear()
    yield
    if missing := sorted(set(get_marker(item).args) - playbook.EXECUTED):
        pytest.fail(f"The `e2e` marker names playbooks that the test did not run successfully: {', '.join(missing)}.")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed and not item.stash.get(HAS_FAILED, False):
        item.stash[HAS_FAILED] = True
        if LAB_NAME in item.stash:
            directory = artifacts.save(item.nodeid, item.stash[LAB_NAME])
            report.user_properties.append(("artifacts", str(directory)))
    if report.when == "teardown":
        artifacts.discard()
    return report


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    for report in (*terminalreporter.getreports("failed"), *terminalreporter.getreports("error")):
        if directory := dict(getattr(report, "user_properties", ())).get("artifacts"):
            terminalreporter.write_line(f"Journals and playbook output of {report.nodeid}: {directory}")


class ResultsPage:
    """Resumes a run from a results page, and rewrites the page after every test."""

    def __init__(self, path: Path, since: str) -> None:
        if since and run_git("rev-parse", "--verify", f"{since}^{{commit}}").returncode:
            raise pytest.UsageError(
                f"SINCE={since} is not a commit. Give a commit or tag, or HEAD to rerun everything."
            )
        self._path, self._since = path, since
        self._results = results.parse(path.read_text(encoding="utf-8")) if path.exists() else {}
        changed = run_git("status", "--porcelain", "--", ".", ":!tests/RESULTS.md").stdout
        self._commit = run_git("rev-parse", "--short=8", "HEAD").stdout.strip() + ("+" if changed else "")
        self._reports: list[pytest.TestReport] = []

    def list_tests(self, items: list[pytest.Item], *, complete: bool = True) -> None:
        """Add new tests to the page. If complete files were collected, remove the tests that they no longer have."""
        tests = {item.nodeid: self._results.get(item.nodeid, Result()) for item in items}
        collected = {test.partition("::")[0] for test in tests}
        for test, result in self._results.items():
            file = test.partition("::")[0]
            if not complete or (file not in collected and (ROOT / file).exists()):
                tests[test] = result
        self._results = tests

    def has_passed(self, test: str) -> bool:
        """Return whether a test has passed, on or after the commit given with --since."""
        result = self._results[test]
        if result.verdict != PASSED or not self._since:
            return result.verdict == PASSED
        return run_git("merge-base", "--is-ancestor", self._since, result.commit.rstrip("+")).returncode == 0

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._reports.append(report)
        if report.when != "teardown":
            return
        reports, self._reports = self._reports, []
        failed = any(report.failed for report in reports)
        # A test that cannot run here keeps the result from a machine where it could.
        if failed or not any(report.skipped for report in reports):
            seconds = round(sum(report.duration for report in reports))
            date = time.strftime("%Y-%m-%d", time.gmtime())
            self._results[report.nodeid] = Result(FAILED if failed else PASSED, self._commit, date, seconds)
        self._write()

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if session.exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
            session.exitstatus = pytest.ExitCode.OK
        if session.exitstatus == pytest.ExitCode.OK:
            self._write()

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        verdicts = [result.verdict for result in self._results.values()]
        terminalreporter.write_line(
            f"{self._path} lists {verdicts.count(PASSED)} tests as passed, {verdicts.count(FAILED)} as failed and"
            f" {verdicts.count(NOT_RUN)} as not run. SINCE=HEAD reruns those that passed on an earlier commit."
        )

    def _write(self) -> None:
        temporary = self._path.with_suffix(".new")
        temporary.write_text(results.render(self._results), encoding="utf-8")
        temporary.replace(self._path)
