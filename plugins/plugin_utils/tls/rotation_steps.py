# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The state machine for certificate rotation. No file or clock access.

`leaves` reissues all certificates. Replacing a CA takes three steps, each of which also reissues them: `begin` makes every server
trust both CAs, `switch` issues certificates from the new CA, and `finish` removes the old CA. A step is complete once it has been
verified on every host. Until then, it can only be repeated.
"""

from __future__ import annotations

import datetime
import json
from dataclasses import dataclass

STATE_FILE = "rotation.json"
STEPS = ("leaves", "begin", "switch", "finish")
PREVIOUS_STEP = {"leaves": "", "begin": "", "switch": "begin", "finish": "switch"}


@dataclass(frozen=True)
class RotationState:
    """The rotation state. step is empty if no rotation is in progress. Certificates older than start_time are reissued."""

    step: str = ""
    start_time: datetime.datetime | None = None
    is_verified: bool = False

    @property
    def is_ca_rotation(self) -> bool:
        """Whether a CA rotation is in progress."""
        return self.step in ("begin", "switch", "finish")

    def to_json(self) -> str:
        """Return the content of the state file."""
        since = self.start_time.isoformat() if self.start_time else ""
        return json.dumps({"format": 1, "step": self.step, "since": since, "proven": self.is_verified}) + "\n"

    @classmethod
    def from_json(cls, text: str) -> RotationState:
        """Parse the state file. Raises ValueError."""
        data = json.loads(text)
        if not isinstance(data, dict) or data.get("step") not in STEPS or data.get("format") != 1:
            raise ValueError(f"expected format version 1 and a valid step ({', '.join(STEPS)})")
        return cls(data["step"], datetime.datetime.fromisoformat(data["since"]), bool(data["proven"]))


def find_step_order_error(state: RotationState, step: str) -> str:
    """Return an error message with a remedy if the step cannot run now, or an empty string."""
    if step == state.step or (PREVIOUS_STEP[step] == state.step and (state.is_verified or not state.step)):
        return ""
    if not state.step:
        return (
            f"No CA rotation is in progress. Run the playbook with rotate_certificates_ca={PREVIOUS_STEP[step]} first."
        )
    if state.is_verified:
        return f"{_describe_step(state.step)} is complete. Run the playbook with rotate_certificates_ca={_get_next_step(state.step)} next."
    how = "without rotate_certificates_ca" if state.step == "leaves" else f"with rotate_certificates_ca={state.step}"
    return f"{_describe_step(state.step)} is in progress and has not been verified on every host. Rerun the playbook {how}."


def start_step(state: RotationState, step: str, now: datetime.datetime) -> RotationState:
    """Return the state after starting a step. A repeated step of a CA rotation keeps the certificates it has already issued."""
    # `leaves` starts over, because the unfinished run may be months old and its keys may have leaked since.
    if step == state.step and state.is_ca_rotation:
        return state
    return RotationState(step, now.replace(microsecond=0), False)


def mark_step_verified(state: RotationState) -> RotationState:
    """Return the state after the current step has been verified on every host."""
    if state.step in ("leaves", "finish"):
        return RotationState()
    return RotationState(state.step, state.start_time, True)


def _get_next_step(step: str) -> str:
    return next(name for name, before in PREVIOUS_STEP.items() if before == step)


def _describe_step(step: str) -> str:
    return {"leaves": "A full certificate rotation", "begin": "The begin step", "switch": "The switch step"}.get(
        step, "The finish step"
    )
