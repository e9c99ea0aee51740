# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""References that stand for secrets in a plan. The lookup `reveal` replaces them where they are used. No I/O.

A reference also describes the state of the secrets directory, which a password rotation changes during a run:
NAME is the current password, NAME.next the new one, and NAME.previous the old one.
"""

from __future__ import annotations

from typing import Any

from .cluster import Host, Plan

KEY = "__reference"


def variable(name: str, *path: str, default: Any = None) -> Plan:
    """Refer to a variable, or to a part of it. In a list, an element of the path selects the entry with that name."""
    return {KEY: "variable", "name": name, "path": list(path), "default": default}


def password(name: str) -> Plan:
    """Refer to the password of one of the cluster's own users."""
    return variable(f"cluster_{name}_password")


def generated(name: str) -> Plan:
    """Refer to a file in the secrets directory, which site.yml generates on first use."""
    return {KEY: "generated", "name": name}


def existing(*names: str) -> Plan:
    """Refer to the list of the contents of those files that exist. Inside a list, it is expanded in place."""
    return {KEY: "existing", "names": list(names)}


def if_exists(names: list[str], then: Any, otherwise: Any) -> Plan:
    """Refer to one of two values, depending on whether any of the files exists."""
    return {KEY: "if_exists", "names": names, "then": then, "otherwise": otherwise}


def listing() -> Plan:
    """Refer to the sorted names of all current secrets."""
    return {KEY: "listing"}


def if_separate_cas(then: Any, otherwise: Any) -> Plan:
    """Refer to one of two values, depending on whether the internal CA and the client CA have no certificate in common."""
    return {KEY: "if_separate_cas", "then": then, "otherwise": otherwise}


def user_passwords(host: Host, users: str, prefix: str) -> dict[str, Plan]:
    """Refer to the password of each user in a list variable: the one in the inventory, or else a generated one."""
    return {
        user["name"]: variable(users, user["name"], "password")
        if user.get("password")
        else generated(prefix + user["name"])
        for user in host.declared.lists[users]
    }


def generated_names(references: dict[str, Plan]) -> list[str]:
    """Return the file names of those references that are generated."""
    return [reference["name"] for reference in references.values() if reference[KEY] == "generated"]
