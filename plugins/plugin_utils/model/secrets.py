# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""References that represent secrets in a plan. The `_secret_value` lookup resolves them at the point of use. No I/O.

A reference also describes the state of the secret store, which a password rotation changes during a run:
NAME is the current password, NAME.next the new one, and NAME.previous the old one.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from ..secret_references import REFERENCE_KEY
from .cluster import Section
from .schema import User
from .settings import Settings

KEY = REFERENCE_KEY
# In the store, the file that lists the users and certificates of applications, and the directory of the inventory's passwords.
APPLICATIONS, SUPPLIED = "applications", "supplied"
# The system passwords whose old value is needed to apply a new one, or remains valid until a rotation is finished.
_OVERLAPPING = (
    "etcd_root",
    "pgbouncer_console",
    *(f"valkey_{name}" for name in ("admin", "replication", "backup", "monitor", "watcher")),
)


def build_variable_ref(name: str, *path: str, default: object = None) -> Section:
    """Return a reference to a variable or part of one. In a list, a path element selects the entry with that name."""
    return {KEY: "variable", "name": name, "path": list(path), "default": default}


def build_password_ref(name: str) -> Section:
    """Return a reference to a system user's password."""
    return build_variable_ref(f"cluster_{name}_password")


def build_generated_secret_ref(name: str) -> Section:
    """Return a reference to a file in the secret store, which site.yml generates on first use."""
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


def build_store_digest_ref() -> Section:
    """Return a reference to the digest of the store's current revision."""
    return {KEY: "store_digest"}


def list_generated_secrets(references: dict[str, Section]) -> list[str]:
    """Return the file names of the generated secrets among the references."""
    return [str(reference["name"]) for reference in references.values() if reference[KEY] == "generated"]


def build_supplied_refs(settings: Settings) -> dict[str, Section]:
    """Return a reference to each password that the inventory sets and whose old value matters after a change, by file name."""
    defined = settings.variables.user_defined_names
    users = [user for user in settings.declared_objects.valkey_users if user.get("password")]
    return {name: build_password_ref(name) for name in _OVERLAPPING if f"cluster_{name}_password" in defined} | {
        f"valkey_user_{name}": reference
        for name, reference in build_user_password_refs(users, "valkey_users", "").items()
    }


def find_refs(value: object) -> Iterator[Mapping[str, object]]:
    """Yield the references in a part of a plan, without those that depend on the condition of another."""
    if isinstance(value, Mapping) and KEY in value:
        yield value
    elif isinstance(value, Mapping | list):
        for inner in value.values() if isinstance(value, Mapping) else value:
            yield from find_refs(inner)


def list_required_refs(plans: Sequence[Section]) -> list[Section]:
    """Return one reference to each system password and generated secret in some plans."""
    found = {
        one["name"]: dict(one)
        for one in find_refs(list(plans))
        if one[KEY] == "generated" or (one[KEY] == "variable" and str(one["name"]).startswith("cluster_"))
    }
    return list(found.values())
