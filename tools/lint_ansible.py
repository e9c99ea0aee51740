# SPDX-License-Identifier: Apache-2.0
"""Run ansible-lint with the given arguments, but without the repeated work that takes most of its time.

ansible-lint has no options for this, so private parts of the pinned versions are patched. Every rule still runs on every file.
"""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from unittest import mock

from ansible.module_utils._internal._datatag import _AnsibleTaggedStr
from ansible_compat.runtime import Runtime
from ansiblelint.__main__ import main
from ansiblelint.errors import MatchError
from ansiblelint.file_utils import Lintable
from ansiblelint.runner import Runner

check_separately = Runner._map_syntax_check_workers
check_import_separately = Runtime.has_playbook
valid_playbooks: set[Path] = set()


def check_together(
    runner: Runner, worker: Callable[[Lintable], list[MatchError]], files: list[Lintable]
) -> list[list[MatchError]]:
    """Check the syntax of all playbooks in one process. If that fails, let ansible-lint check each one and report the errors."""
    playbooks = sorted(str(file.path) for file in files if file.kind == "playbook")
    command = ["ansible-playbook", "--syntax-check", *playbooks]
    done = subprocess.run(
        command, env=runner.app.runtime.environ, stdin=subprocess.DEVNULL, capture_output=True, check=False
    )
    if done.returncode == 0:
        valid_playbooks.update(Path(playbook).resolve() for playbook in playbooks)
    remaining = [file for file in files if done.returncode or file.kind != "playbook"]
    return check_separately(runner, worker, remaining)


def check_import(runtime: Runtime, playbook: str) -> bool:
    """Return whether an imported playbook loads, without checking it again if it has already passed."""
    return Path(playbook).resolve() in valid_playbooks or check_import_separately(runtime, playbook)


if __name__ == "__main__":
    with (
        mock.patch.object(Runner, "_map_syntax_check_workers", check_together),
        mock.patch.object(Runtime, "has_playbook", check_import),
        # Each rule makes a deep copy of each task. Strings are immutable, but those tagged by Ansible would be rebuilt.
        mock.patch.object(_AnsibleTaggedStr, "__deepcopy__", lambda self, _memo: self, create=True),
    ):
        sys.exit(main(sys.argv))
