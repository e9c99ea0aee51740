# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules that validate variable names, types and secrets against the argument specifications. No I/O."""

from __future__ import annotations

import difflib
import re
from collections.abc import Iterable, Iterator, Mapping

from ansible.module_utils.common.arg_spec import ArgumentSpecValidator
from ansible.module_utils.errors import UnsupportedError

from ..model import role_specs, type_checks
from ..model.cluster import ClusterHost
from ..model.role_specs import SECRET_NAME, OptionSpec, is_secret_variable
from ..model.schema import Document, pick_keys
from ..model.variables import VariableError
from .rule import Problem, host_rule

SHORTEST_SECRET = 12

# Commonly guessed passwords, compared in lowercase.
_DEFAULT_SECRETS = frozenset(
    {
        "12345678",
        "123456789012",
        "admin",
        "administrator",
        "changeit",
        "changeme",
        "change_me",
        "default",
        "letmein",
        "master",
        "pass",
        "passw0rd",
        "password",
        "patroni",
        "postgres",
        "postgresql",
        "qwerty",
        "redis",
        "replication",
        "replicator",
        "root",
        "secret",
        "test",
        "valkey",
    }
)


# The keys that ArgumentSpecValidator supports. All other keys are documentation.
_VALIDATOR_KEYS = (
    "type",
    "elements",
    "choices",
    "required",
    "mutually_exclusive",
    "required_together",
    "required_one_of",
    "required_if",
    "required_by",
)


def find_similar_name(name: str, known: Iterable[str], cutoff: float = 0.6) -> str:
    """Return the closest matching known name, or an empty string."""
    names = list(known)
    # A high threshold lets difflib discard most names cheaply, and any match above it is also the best match overall.
    for threshold in sorted({max(cutoff, 0.88), cutoff}, reverse=True):
        if close := difflib.get_close_matches(name, names, n=1, cutoff=threshold):
            return close[0]
    return ""


@host_rule("internal_variable", "misspelled_variable", "unknown_variable", groups=["all"])
def check_variable_names(host: ClusterHost) -> Iterator[Problem]:
    """Reject unknown variables that have a role prefix, and unknown keys in known variables."""
    options = role_specs.index_options_by_name()
    prefixes = tuple(f"{role}_" for role in role_specs.load_options_by_role())
    for name in sorted(host.settings.variables.user_defined_names - set(host.settings.preflight_extra_variables)):
        if name in options:
            yield from _check_unknown_keys(name, host.settings.inventory_overrides.get(name), options[name])
        elif name in role_specs.load_role_vars():
            yield Problem(
                rule="internal_variable",
                subject=name,
                found="an internal variable, which has no effect in the inventory",
                allowed="no internal variables in the inventory",
                remedy="Remove the variable.",
            )
        elif name.startswith(prefixes):
            yield _report_unknown_name(name, find_similar_name(name, options), "preflight_extra_variables")
        else:
            yield from _check_misspelled_prefix(name)


def _report_unknown_name(name: str, similar: str, escape: str = "") -> Problem:
    alternative = f", or list it in {escape} if it is a custom variable." if escape else "."
    return Problem(
        rule="unknown_variable",
        subject=name,
        found="an unknown name",
        allowed=f"a documented role variable{f' (closest match: {similar})' if similar else ''}",
        remedy=(f"Rename it to {similar}" if similar else "Remove it") + alternative,
    )


def _check_misspelled_prefix(name: str) -> Iterator[Problem]:
    """Warn about a name that differs from a role variable by only a letter or two, including in the prefix."""
    if "_" not in name or name.startswith(("ansible_", "_")):
        return
    similar = find_similar_name(name, role_specs.index_options_by_name(), cutoff=0.9)
    if similar:
        yield Problem(
            rule="misspelled_variable",
            subject=name,
            found=f"a possible misspelling of {similar}",
            allowed="a role variable, or a custom variable with a clearly different name",
            remedy=f"Rename it to {similar}, or list it in preflight_extra_variables if it is a custom variable.",
            warning=True,
        )


def _check_unknown_keys(path: str, value: object, option: OptionSpec) -> Iterator[Problem]:
    known = option.get("options")
    if not known:
        return
    for place, item in _list_nested_mappings(path, value):
        for key, inner in item.items():
            if key in known:
                yield from _check_unknown_keys(f"{place}.{key}", inner, known[key])
            else:
                yield _report_unknown_name(f"{place}.{key}", find_similar_name(str(key), known))


def _list_nested_mappings(path: str, value: object) -> Iterator[tuple[str, Document]]:
    """Yield (path, mapping) for a mapping or for each mapping of a list."""
    if isinstance(value, Mapping):
        yield path, value
    elif isinstance(value, list):
        for index, item in enumerate(value):
            if isinstance(item, Mapping):
                yield f"{path}[{index}]", item


@host_rule("bad_value", groups=["all"])
def check_variable_values(host: ClusterHost) -> Iterator[Problem]:
    """Reject values that would otherwise fail role argument validation after hosts have already been changed."""
    for name, given in host.settings.inventory_overrides.items():
        option = role_specs.index_options_by_name()[name]
        wrong = find_spec_violations(name, given, option)
        for place, found, allowed in wrong:
            yield Problem(place, found, allowed, f"Correct {name}.")
        if not wrong:
            # A string passes the validation as a list or a mapping, but the role would receive it unconverted.
            for one in type_checks.find_type_errors(name, given, option, secret=is_secret_variable(option)):
                yield Problem(one.place, one.found, one.expected, one.remedy)


def find_spec_violations(name: str, value: object, option: OptionSpec) -> list[tuple[str, str, str]]:
    """Return (place, found, allowed) for each part of an inventory value that violates its specification (option).

    If the variable may contain secrets, no values are shown, because a password could have been put under the wrong key.
    """
    errors = _validate_against_spec(name, value, option)
    if not errors:
        return []
    if not is_secret_variable(option):
        return [(name, message, _describe_type(option)) for message in errors]
    known = option.get("options") or {}
    places = [
        (f"{place}.{key}", known[key])
        for place, item in _list_nested_mappings(name, value)
        for key, inner in item.items()
        if key in known and _validate_against_spec(str(key), inner, known[key])
    ]
    # The names of missing keys are safe to show.
    missing = [message for message in errors if message.startswith("missing required arguments")]
    return [
        *(
            (place, "an invalid value (hidden because it may be a secret)", _describe_type(inner))
            for place, inner in places
        ),
        *((name, message, _describe_type(option)) for message in missing),
    ] or [(name, "a secret of the wrong type", _describe_type(option))]


def _validate_against_spec(name: str, value: object, option: OptionSpec) -> list[str]:
    """Return the argument validation errors for a variable, ignoring unknown keys."""
    try:
        result = ArgumentSpecValidator({name: _strip_documentation(option)}).validate({name: value})
    except TypeError:
        # ansible-core fails if a mapping with suboptions is given as a list that contains null.
        return ["a list with an empty entry"]
    return [error.msg for error in result.errors if not isinstance(error, UnsupportedError)]


def _strip_documentation(option: OptionSpec) -> dict[str, object]:
    reduced = pick_keys(option, *_VALIDATOR_KEYS)
    if known := option.get("options"):
        reduced["options"] = inner = {key: _strip_documentation(one) for key, one in known.items()}
        for key in (key for key in known if "default" in known[key]):
            inner[key].pop("required", None)
    return reduced


def _describe_type(option: OptionSpec) -> str:
    kind = option.get("type", "str")
    text = f"{kind} of {option['elements']}" if "elements" in option else kind
    return f"{text}, one of {', '.join(map(str, option['choices']))}" if option.get("choices") else text


def _is_secret(name: str, option: OptionSpec) -> bool:
    return bool(option.get("no_log") or SECRET_NAME.search(name))


@host_rule("weak_secret")
def check_secret_strength(host: ClusterHost) -> Iterator[Problem]:
    """Reject empty, guessable or short secrets. Messages never include the value."""
    for name, given in host.settings.inventory_overrides.items():
        option = role_specs.index_options_by_name()[name]
        for path, value, names, may_be_empty in _find_secrets(name, given, option, (name,)):
            weakness = find_secret_weakness(value, [*names, host.settings.cluster_name], may_be_empty)
            if weakness:
                yield Problem(
                    subject=path,
                    found=weakness,
                    allowed=f"a strong secret of at least {SHORTEST_SECRET} characters",
                    remedy="Omit the value if the role can generate one, or use a long random value encrypted with Ansible Vault.",
                )


def _find_secrets(
    path: str, value: object, option: OptionSpec, names: tuple[str, ...]
) -> Iterator[tuple[str, object, tuple[str, ...], bool]]:
    """Yield (path, secret, names that it must not equal, whether it may be empty) for each secret inside a value."""
    own = path.rsplit(".", 1)[-1]
    if isinstance(value, (Mapping, list)):
        known = option.get("options") or {}
        for place, item in _list_nested_mappings(path, value):
            around = tuple(str(item[key]) for key in ("name", "user", "username") if item.get(key))
            for key, inner in item.items():
                yield from _find_secrets(f"{place}.{key}", inner, known.get(key, {}), (*names, *around))
    elif _is_secret(own, option):
        yield path, value, names, option.get("default", None) == "" and not value


def find_secret_weakness(value: object, names: list[str], may_be_empty: bool = False) -> str:
    """Describe a secret's weakness without revealing it, or return an empty string if it is acceptable.

    names lists the user and variable names that the secret must not equal. may_be_empty is true if the default is empty.
    """
    text = "" if value is None else str(value).strip()
    lowered = text.lower()
    if not text:
        return "" if may_be_empty else "an empty secret"
    stem = re.sub(r"[\d!@#$._-]+$", "", lowered)
    if lowered in _DEFAULT_SECRETS or stem in _DEFAULT_SECRETS:
        return "a well-known default"
    if lowered in {name.lower() for name in names if name}:
        return "the name of the user, the cluster or the variable"
    if len(text) < SHORTEST_SECRET:
        return f"a secret of {len(text)} characters"
    if len(set(text)) < 4:
        return "a secret with too few distinct characters"
    return ""


@host_rule("template_error", groups=["all"])
def check_templates_render(host: ClusterHost) -> Iterator[Problem]:
    """Reject variables that cannot be evaluated."""
    for name in sorted(host.settings.variables.user_defined_names & role_specs.index_options_by_name().keys()):
        try:
            host.settings.evaluate_variable(name)
        except VariableError as error:
            yield Problem(
                subject=name,
                found=error.reason,
                allowed="a value, or a template that can be evaluated",
                remedy=f"Correct {name} in the inventory.",
            )
