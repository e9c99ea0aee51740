# SPDX-License-Identifier: Apache-2.0
"""Imports one Ansible module once, then forks a process for each run of it. Used by run_module.py.

    module_server.py MODULE

Each line on standard input requests a run: a JSON list of the environment, the working directory, and a directory with the file
`stdin`, in which `stdout` and `stderr` are written. The server answers with a line when the run has ended.
"""

from __future__ import annotations

import gc
import importlib
import json
import os
import runpy
import sys


def serve(module: str) -> None:
    """Serve requests until standard input is closed."""
    importlib.import_module(module)
    # Only its dependencies stay loaded: the module itself runs as __main__.
    del sys.modules[module]
    # Otherwise the garbage collector of each child would copy all inherited pages.
    gc.freeze()
    for line in sys.stdin:
        child = os.fork()
        if not child:
            run(module, *json.loads(line))
            return
        os.waitpid(child, 0)
        print("done", flush=True)


def run(module: str, environment: dict[str, str], working_directory: str, streams: str) -> None:
    """Run the module in this process, as `python -m` would."""
    for descriptor, name in enumerate(("stdin", "stdout", "stderr")):
        opened = os.open(os.path.join(streams, name), os.O_RDWR | os.O_CREAT, 0o600)
        os.dup2(opened, descriptor)
        os.close(opened)
    os.environ.clear()
    os.environ.update(environment)
    os.chdir(working_directory)
    del sys.argv[1:]
    runpy.run_module(module, run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    serve(sys.argv[1])
