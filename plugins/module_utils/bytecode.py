# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""A bytecode cache for module payloads, which Python does not keep for ZIP archives.

Ansible sends a module and its imports as source code in a ZIP archive. zipimport compiles each file twice, once to find its name and
once to run it (CPython 3.11 to 3.13). This accounts for 40% of a short module's run time on a host.

plugin_utils/ansible_adapter/payload.py prepends this file to the payload, so it can import only the standard library.
"""

from __future__ import annotations

import atexit
import contextlib
import gc
import hashlib
import importlib.util
import marshal
import os
import sys
import types
import zipimport

# Only root can create entries in /run, and a reboot empties it.
DIRECTORY = "/run/holdfast-bytecode"
# Allocations between garbage collections. With the default of 700 to 2,000, imports start many collections that free nothing.
GC_THRESHOLD = 100_000


class CachingImporter(zipimport.zipimporter):
    """A payload importer that compiles source code only on a cache miss."""

    directory: str | None = None

    def get_filename(self, fullname: str) -> str:
        """Return the path of a module's source code. Raises ZipImportError if the archive has no such module."""
        base = os.path.join(self.archive, self.prefix, fullname.rpartition(".")[2])
        return os.path.join(base, "__init__.py") if self.is_package(fullname) else f"{base}.py"

    def get_code(self, fullname: str) -> types.CodeType:
        """Return a module's code. Raises ZipImportError and SyntaxError."""
        path = self.get_filename(fullname)
        return compile_with_cache(self.get_data(path), path, self.directory)


def compile_with_cache(source: bytes, path: str, directory: str | None) -> types.CodeType:
    """Compile the source code of the file at path, or read the result from the cache directory. Raises SyntaxError.

    Entries are keyed by content hash, so they never become stale. Cache read and write errors are ignored.
    """
    if directory is None:
        return compile(source, path, "exec", dont_inherit=True)
    key = hashlib.sha256(importlib.util.MAGIC_NUMBER + bytes([sys.flags.optimize]) + source).hexdigest()
    entry = os.path.join(directory, key)
    with contextlib.suppress(OSError, EOFError, ValueError, TypeError), open(entry, "rb") as stream:
        return replace_code_filename(marshal.loads(stream.read()), path)
    code = compile(source, path, "exec", dont_inherit=True)
    with contextlib.suppress(OSError):
        with open(f"{entry}.{os.getpid()}", "wb") as output:
            marshal.dump(code, output)
        os.replace(output.name, entry)
    return code


def replace_code_filename(code: types.CodeType, path: str) -> types.CodeType:
    """Return code with another file name. Each payload has a new path, which tracebacks and deprecation warnings need."""
    constants = (replace_code_filename(one, path) if isinstance(one, types.CodeType) else one for one in code.co_consts)
    return code.replace(co_filename=path, co_consts=tuple(constants))


def create_private_directory(directory: str) -> str | None:
    """Create a directory and return its path, or None if it is not private to the current user."""
    with contextlib.suppress(OSError):
        os.makedirs(directory, mode=0o700, exist_ok=True)
        status = os.lstat(directory)
        if status.st_uid == os.geteuid() and not status.st_mode & 0o077:
            return directory
    return None


def reduce_garbage_collection() -> None:
    """Collect garbage less often in this process."""
    gc.set_threshold(GC_THRESHOLD)
    # The interpreter would scan every object again just before the process ends.
    atexit.register(gc.freeze)


def install_caching_importer(directory: str = DIRECTORY) -> None:
    """Use CachingImporter for Ansible's payloads in this process, and collect garbage less often."""
    reduce_garbage_collection()
    CachingImporter.directory = create_private_directory(directory)

    def hook(path: str) -> CachingImporter:
        if "_payload.zip" not in path:
            raise ImportError("not a payload", path=path)
        return CachingImporter(path)

    sys.path_hooks.insert(0, hook)
