# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Match a value of any shape against its declared grammar. No I/O."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

# Control characters other than the tab, Unicode's line separators, the byte order mark, and bytes that are not UTF-8.
_CONTROL = re.compile("[\x00-\x08\x0a-\x1f\x7f-\x9f\u2028\u2029\ud800-\udfff\ufeff\ufffe\uffff]")
_CORRECT = "Correct the value."


@dataclass(frozen=True)
class Grammar:
    """The strings that an option accepts. Control characters are never accepted.

    expected: a lowercase phrase for messages. pattern: a regular expression for the whole string. test: a further condition.
    optional: whether an empty string or null is accepted. scalars: whether YAML's numbers, booleans and dates are accepted.
    multiline: whether line breaks are accepted. secret: whether the value may contain a secret, which is then never shown.
    max_bytes: the maximum length in UTF-8, or 0 for none.
    """

    expected: str
    pattern: str = ".*"
    test: Callable[[str], object] = bool
    optional: bool = False
    scalars: bool = False
    multiline: bool = False
    secret: bool = False
    max_bytes: int = 0


@dataclass(frozen=True)
class FreeFormMapping:
    """A mapping with free-form keys. If nested is true, its values may also be lists and mappings of the same kind.

    credentials applies instead of values where the key names a password, a token or a URL.
    """

    keys: Grammar
    values: Syntax
    nested: bool = False
    credentials: Grammar | None = None


# A dict lists the keys of a mapping, a list has the syntax of all elements, and a tuple accepts a string or a mapping.
Syntax = Grammar | FreeFormMapping | dict[str, Any] | list[Any] | tuple[Grammar, FreeFormMapping]


@dataclass(frozen=True)
class Violation:
    """A value outside its grammar or type. place is its path, such as `valkey_users[0].name`. No field contains a secret."""

    place: str
    found: str
    expected: str
    remedy: str = _CORRECT

    def __str__(self) -> str:
        return f"{self.place} is {self.found}. Expected {self.expected}. {self.remedy.removesuffix('.')}"


def find_violations(place: str, value: Any, syntax: Syntax) -> Iterator[Violation]:
    """Yield a violation for each string in a value that its grammar rejects.

    Unknown keys, and other types in place of a list or mapping, are left to the validation of the argument specification.
    """
    if isinstance(syntax, tuple):
        yield from find_violations(place, value, syntax[1] if isinstance(value, Mapping) else syntax[0])
    elif isinstance(syntax, Grammar):
        if problem := _find_grammar_error(value, syntax):
            yield Violation(place, problem[0], syntax.expected, problem[1])
    elif isinstance(syntax, list):
        for index, item in enumerate(value if isinstance(value, list) else ()):
            yield from find_violations(f"{place}[{index}]", item, syntax[0])
    elif isinstance(value, Mapping):
        for key, inner in value.items():
            if isinstance(syntax, FreeFormMapping):
                yield from _check_mapping_entry(place, str(key), inner, syntax)
            elif key in syntax:
                yield from find_violations(f"{place}.{key}", inner, syntax[key])


def _check_mapping_entry(place: str, key: str, value: Any, entries: FreeFormMapping) -> Iterator[Violation]:
    if _find_grammar_error(key, entries.keys):
        # What follows a separator may be the value, written as KEY=SECRET.
        shown = re.sub(r"(?s)([=:\s]).+", r"\1...", key)
        yield Violation(place, f"a mapping with the key {shown!r}", entries.keys.expected, "Correct the key.")
    elif entries.nested and isinstance(value, list):
        for item in value:
            yield from _check_mapping_entry(place, key, item, entries)
    elif entries.nested and isinstance(value, Mapping):
        yield from find_violations(f"{place}.{key}", value, entries)
    elif entries.credentials and re.search(r"(password|secret|token|key|credentials|url)(_file)?$", key):
        yield from find_violations(f"{place}.{key}", value, entries.credentials)
    else:
        yield from find_violations(f"{place}.{key}", value, entries.values)


def _find_grammar_error(value: Any, grammar: Grammar) -> tuple[str, str] | None:
    """Return what is wrong with a value and the remedy, or None if the grammar accepts it."""
    if value is None or value == "":
        return None if grammar.optional else ("empty", "Set a value, or remove the option.")
    if isinstance(value, (Mapping, list)):
        return "a list or a mapping", "Use a single value, and quote it if it contains a colon, brackets or braces."
    if not isinstance(value, str) and not grammar.scalars:
        return "a number, a boolean or a date", "Quote the value, so that YAML reads it as a string."
    text = str(value)
    has_control = _CONTROL.search(re.sub(r"[\r\n]", "", text) if grammar.multiline else text)
    if not has_control and 0 < grammar.max_bytes < len(text.encode()):
        return f"longer than {grammar.max_bytes} bytes", f"Use at most {grammar.max_bytes} bytes."
    if not has_control and re.fullmatch(grammar.pattern, text, re.DOTALL) and grammar.test(text):
        return None
    return _describe_rejected_text(text, grammar, has_control=bool(has_control))


def _describe_rejected_text(text: str, grammar: Grammar, *, has_control: bool) -> tuple[str, str]:
    shown = "a hidden value" if grammar.secret else repr(text)
    if text.endswith(("\n", "\r")) and not grammar.multiline:
        return f"{shown} that ends with a line break", "Use |- or >- for a YAML block, or append | trim to a template."
    if has_control:
        return f"{shown} with a line break or another control character", "Remove the character."
    if text != text.strip():
        return f"{shown} that starts or ends with a space", "Remove the space."
    return shown, _CORRECT
