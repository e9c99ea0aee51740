# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Parse apt output to determine whether the required packages can be installed. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

# Prefixes of errors and warnings. apt-get(8) has no machine-readable output.
_ERROR_PREFIXES = ("E: ", "W: ", "Err:")
_UNMET = "The following packages have unmet dependencies:"


@dataclass(frozen=True)
class UnavailablePackage:
    """A package that cannot be installed. `reason` is apt's error message, or empty if no source provides the package."""

    package: str
    reason: str = ""


def summarize_install_failure(output: str) -> str:
    """Summarize an `apt-get install` failure in one line."""
    lines = output.splitlines()
    if _UNMET in lines:
        after = lines[lines.index(_UNMET) + 1 :]
        reported = [" ".join(line.split()) for line in after if line.startswith(" ")]
        if reported:
            return "; ".join(reported)
    return find_first_apt_error(output) or "apt-get reported no details"


def find_first_apt_error(output: str) -> str:
    """Return the first apt-get error or warning without its prefix, or an empty string."""
    for prefix in _ERROR_PREFIXES:
        for line in output.splitlines():
            if line.startswith(prefix):
                return " ".join(line.removeprefix(prefix).split())
    return ""


def list_unavailable_packages(
    missing: Sequence[str], update_error: str, install_error: str
) -> list[UnavailablePackage]:
    """Return the packages that cannot be installed.

    `missing` lists packages without a candidate. `update_error` and `install_error` are the errors from `apt-get update` and
    `apt-get install`, and are empty on success.
    """
    if missing:
        return [UnavailablePackage(name, update_error) for name in missing]
    return [UnavailablePackage("", install_error)] if install_error else []
