# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""References that represent secrets in a plan. The `_secret_value` lookup resolves them at the point of use. No I/O.

A reference also describes the state of the secrets directory, which a password rotation changes during a run:
NAME is the current password, NAME.next the new one, and NAME.previous the old one.
"""

from __future__ import annotations

from ..secret_references import REFERENCE_KEY
from .cluster import Section
from .schema import User

KEY = REFERENCE_KEY


def build_variable_ref(name: str, *path: str, default: object = None) -> Section:
    """Return a reference to a variable or part of one. In a list, a path element selects the entry with that name."""
    return {KEY: "variable", "name": name, "path": list(path), "default": default}


def build_password_ref(name: str) -> Section:
    """Return a reference to a system user's password."""
    return build_variable_ref(f"cluster_{name}_password")


def build_generated_secret_ref(name: str) -> Section:
    """Return a reference to a file in the secrets directory, which site.yml generates on first use."""
    return {KEY: "generated", "name": name}


def build_optional_secret_ref(name: str) -> Section:
    """Return a reference to a generated secret that, if its file is missing, yields a value that opens nothing."""
    return build_if_exists_ref([name], build_generated_secret_ref(name), "NotGeneratedYet")


def build_existing_secrets_ref(*names: str) -> Section:
    """Return a reference to the files' contents as a list, skipping missing files. Inside a list, it is expanded in place."""
    return {KEY: "existing_files", "names": list(names)}


def build_if_exists_ref(names: list[str], then: object, otherwise: object) -> Section:
    """Return a reference to one of two values, depending on whether any of the files exist."""
    return {KEY: "if_exists", "names": names, "then": then, "otherwise": otherwise}


def build_secret_names_ref() -> Section:
    """Return a reference to the sorted names of all current secrets."""
    return {KEY: "secret_names"}


def build_user_password_refs(users: list[User], variable: str, prefix: str) -> dict[str, Section]:
    """Return a password reference for each user in a list variable. Passwords not set in the inventory are generated."""
    return {
        user["name"]: build_variable_ref(variable, user["name"], "password")
        if user.get("password")
        else build_generated_secret_ref(prefix + user["name"])
        for user in users
    }


def list_generated_secrets(references: dict[str, Section]) -> list[str]:
    """Return the file names of the generated secrets among the references."""
    return [str(reference["name"]) for reference in references.values() if reference[KEY] == "generated"]
