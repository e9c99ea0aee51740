# SPDX-License-Identifier: Apache-2.0
"""`make e2e-full` records every result, and resumes from its results page."""

from __future__ import annotations

import os
import string
import subprocess
import sys
from pathlib import Path

from hypothesis import given
from hypothesis import strategies as st
from support import ROOT, results
from support.results import FAILED, NOT_RUN, PASSED, Result

TESTS = """
import os, pathlib, pytest

@pytest.fixture(autouse=True)
def record(request):
    with open("ran", "a") as file:
        print(request.node.name, file=file)

def test_passes(): pass
def test_fails_once(): assert "REPAIRED" in os.environ
def test_skipped(): pytest.skip("needs a client")
"""
RESULTS = st.builds(
    Result,
    st.sampled_from([PASSED, FAILED, NOT_RUN]),
    st.sampled_from(["", "568b0a7e", "568b0a7e+"]),
    st.sampled_from(["", "2026-12-27"]),
    st.none() | st.integers(0, 100_000),
)


@given(st.dictionaries(st.text(string.ascii_letters + " |[]:'-/.", min_size=1), RESULTS))
def test_page_preserves_results(written: dict[str, Result]) -> None:
    assert results.parse(results.render(written)) == written


def test_run_resumes_with_the_tests_that_have_not_passed(tmp_path: Path) -> None:
    page = tmp_path / "RESULTS.md"
    (tmp_path / "test_example.py").write_text(TESTS)

    def run(*options: str, **variables: str) -> tuple[int, list[str], dict[str, str]]:
        (tmp_path / "ran").write_text("")
        done = subprocess.run(
            [sys.executable, "-m", "pytest", "-p", "support.plugin", f"--results={page}", *options],
            cwd=tmp_path,
            env={"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT / "tests"), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
            | variables,
            check=False,
        )
        verdicts = {test.partition("::")[2]: r.verdict for test, r in results.parse(page.read_text()).items()}
        return done.returncode, (tmp_path / "ran").read_text().split(), verdicts

    everything = ["test_passes", "test_fails_once", "test_skipped"]
    assert run() == (1, everything, {"test_passes": PASSED, "test_fails_once": FAILED, "test_skipped": NOT_RUN})
    repaired = {"test_passes": PASSED, "test_fails_once": PASSED, "test_skipped": NOT_RUN}
    assert run(REPAIRED="1") == (0, everything[1:], repaired)
    assert run("--since=HEAD") == (0, ["test_skipped"], repaired)
    assert run("test_example.py::test_skipped") == (0, ["test_skipped"], repaired)
    earlier = {test: Result(result.verdict, "00000000") for test, result in results.parse(page.read_text()).items()}
    page.write_text(results.render(earlier))
    assert run("--since=HEAD", REPAIRED="1") == (0, everything, repaired)
