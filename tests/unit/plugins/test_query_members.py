# SPDX-License-Identifier: Apache-2.0
"""The `_query_members` action tries each candidate until one responds."""

from __future__ import annotations

import pytest
from ansible.errors import AnsibleActionFail, AnsibleConnectionFailure
from ansible_collections.holdfast.persistence.plugins.action import _query_members as ask
from ansible_collections.holdfast.persistence.plugins.action._query_members import (
    ActionModule,
    format_module_failure,
    transpose_candidate_options,
)


@pytest.fixture(name="run")
def _run(monkeypatch):
    """Run the action with options; answers are what each call of the module gives, or an exception that it raises."""

    def run(options, *answers):
        calls, left = [], list(answers)

        def execute(_self, module_name, module_args, task_vars):
            calls.append((module_name, module_args))
            answer = left.pop(0)
            if isinstance(answer, Exception):
                raise answer
            return answer

        monkeypatch.setattr(ask.RemoteAction, "run", lambda _self, tmp, task_vars: {})
        monkeypatch.setattr(ActionModule, "_execute_module", execute)
        monkeypatch.setattr(
            ActionModule,
            "validate_argument_spec",
            lambda _self, spec: (None, {"options": {}, "candidates": {}, **options}),
        )
        return ActionModule.__new__(ActionModule).run(), calls

    return run


def test_querying_stops_at_the_first_response(run):
    options = {"module": "m", "options": {"timeout": 5}, "candidates": {"host": ["a", "b", "c"], "port": [1, 2, 3]}}
    answer = {"value": 7, "changed": False, "invocation": {"module_args": {}}, "_ansible_parsed": True}
    result, calls = run(options, {"failed": True, "msg": "refused"}, answer)
    assert calls == [
        ("m", {"timeout": 5, "host": "a", "port": 1}),
        ("m", {"timeout": 5, "host": "b", "port": 2}),
    ]
    assert result == {
        "changed": False,
        "answered_by": "b:2",
        "result": {"value": 7, "changed": False},
        "errors": ["a:1: refused"],
    }


def test_no_response_returns_all_errors(run):
    result, calls = run({"module": "m", "candidates": {"url": ["x", "y"]}}, *[{"failed": True, "msg": "no"}] * 2)
    assert len(calls) == 2
    assert (result["result"], result["answered_by"], result["errors"]) == ({}, "", ["x: no", "y: no"])
    assert "failed" not in result


def test_unreachable_host_is_reported_as_an_error(run):
    result, _calls = run({"module": "m"}, AnsibleConnectionFailure("Connection timed out"))
    assert (result["result"], result["errors"]) == ({}, ["Connection timed out"])


@pytest.mark.parametrize(
    ("name", "answer", "text"),
    [
        ("x", {"msg": "refused"}, "x: refused"),
        ("", {"msg": "refused\n  twice"}, "refused twice"),
        ("x:1", {"msg": "x:1: refused"}, "x:1: refused"),
        (
            "",
            {"msg": "deserialization failed", "module_stderr": "first\nContainer is not running\n"},
            "Container is not running",
        ),
        ("", {"msg": "refused", "module_stderr": ""}, "refused"),
        ("", {}, "failed"),
    ],
)
def test_errors_are_one_line(name, answer, text):
    assert format_module_failure(name, answer) == text


def test_no_candidates_means_one_attempt():
    assert transpose_candidate_options({}) == [{}]


def test_lists_of_different_lengths_are_rejected():
    with pytest.raises(AnsibleActionFail, match="host: 2, port: 1"):
        transpose_candidate_options({"host": ["a", "b"], "port": [1]})
