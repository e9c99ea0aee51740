# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Change a replica's upstream server in the postgresql.conf and password file written by Patroni. No I/O."""

from __future__ import annotations

import re

from ..errors import OperationError

# Patroni writes keyword=value pairs on one line, with host and port unquoted, and a matching entry in the password file
# (ConfigHandler.format_dsn and _write_passfile of Patroni 3.0 to 4.1).
PRIMARY_CONNINFO = re.compile(r"^(primary_conninfo = '(?:[^'\n]*? )?)host=[^\s']+( port=)\d+(?=[\s'])", re.MULTILINE)
PASSFILE = re.compile(r"^primary_conninfo = '(?:[^'\n]*? )?passfile=([^\s']+)", re.MULTILINE)
PASSFILE_ADDRESS = re.compile(r"^(?:[^:\\\n]|\\.)+:\d+(?=:)", re.MULTILINE)


def rewrite_primary_conninfo(configuration: str, host: str, port: int) -> str:
    """Return postgresql.conf with primary_conninfo pointing to a new primary. Raises OperationError if it has no host and port."""
    if not PRIMARY_CONNINFO.search(configuration):
        raise OperationError("postgresql.conf has no primary_conninfo with host and port")
    return PRIMARY_CONNINFO.sub(lambda found: f"{found[1]}host={host}{found[2]}{port}", configuration)


def find_passfile(configuration: str) -> str:
    """Return the passfile path from primary_conninfo, or an empty string if it is not set."""
    found = PASSFILE.search(configuration)
    return found[1] if found else ""


def replace_passfile_address(passwords: str, host: str, port: int) -> str:
    """Return the password file contents with the host and port replaced."""
    escaped = host.replace("\\", "\\\\").replace(":", "\\:")
    return PASSFILE_ADDRESS.sub(lambda _found: f"{escaped}:{port}", passwords)
