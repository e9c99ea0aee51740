# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Validate systemd.time(7) calendar expressions without systemd. No I/O.

Only expressions that no systemd version accepts are rejected. `systemd-analyze calendar` on the host performs the final check.
"""

from __future__ import annotations

import re

from ...errors import OperationError

SHORTHANDS = frozenset(
    {
        "minutely",
        "hourly",
        "daily",
        "weekly",
        "monthly",
        "yearly",
        "annually",
        "anually",
        "quarterly",
        "semiannually",
        "semi-annually",
        "biannually",
        "bi-annually",
    }
)
_DAY_NAMES = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
_DAYS = {name: number for number, day in enumerate(_DAY_NAMES) for name in (day, day[:3])}
_ZONE = re.compile(r"^([A-Z]{2,5}(\d[A-Z]{3})?|[A-Za-z][A-Za-z0-9_+-]*(/[A-Za-z0-9_+-]+)+)$")
_LIMITS = {
    "year": (1970, 2199),
    "month": (1, 12),
    "day": (1, 31),
    "day offset": (1, 30),
    "hour": (0, 23),
    "minute": (0, 59),
    "second": (0, 59),
}


def validate_expression(expression: str) -> str:
    """Validate a calendar expression and return it with normalized whitespace. Raises OperationError."""
    words = expression.split()
    if not words or not expression.isascii() or not expression.isprintable():
        raise OperationError(
            f"{expression!r} is not a valid calendar expression; expected a value such as 'daily', '03:30' or 'Sun *-*-* 01:00'"
        )
    normal = " ".join(words)
    try:
        _check_calendar_parts(list(words))
    except OperationError as error:
        raise OperationError(f"{expression!r} is not a valid calendar expression: {error}") from None
    return normal


def _check_calendar_parts(words: list[str]) -> None:
    if len(words) > 1 and _ZONE.match(words[-1]):
        words.pop()
    if len(words) == 1 and (words[0].lower() in SHORTHANDS or re.fullmatch(r"@\d+", words[0])):
        return
    if words and words[0][0].isalpha():
        _check_weekdays(words.pop(0))
    if words and _is_date(words[0]):
        _check_date(words.pop(0))
    if words and ":" in words[0]:
        _check_time(words.pop(0))
    if words:
        raise OperationError(
            f"unexpected {words[0]!r}; the expected order is weekdays, date (*-*-*), time (HH:MM:SS), time zone"
        )


def _is_date(word: str) -> bool:
    return ":" not in word and ("-" in word or "~" in word)


def _check_weekdays(word: str) -> None:
    for part in word.lower().rstrip(",").split(","):
        ends = part.split("..") if ".." in part else part.split("-")
        for end in ends:
            if end not in _DAYS:
                raise OperationError(f"{end!r} is not a day of the week (Mon to Sun)")
        if len(ends) > 2 or _DAYS[ends[-1]] < _DAYS[ends[0]]:
            raise OperationError(f"{part!r} is not an ascending range of weekdays, such as Mon..Fri")


def _check_date(word: str) -> None:
    head, tilde, tail = word.partition("~")
    parts = [*head.split("-"), tail] if tilde else word.split("-")
    names = ["year", "month", "day offset" if tilde else "day"]
    if len(parts) not in (2, 3):
        raise OperationError(f"{word!r} is not a valid date (expected YYYY-MM-DD or MM-DD, where any field may be *)")
    for name, part in zip(names[-len(parts) :], parts, strict=True):
        _check_date_time_field(name, part)


def _check_time(word: str) -> None:
    parts = word.split(":")
    if len(parts) not in (2, 3):
        raise OperationError(f"{word!r} is not a time in HH:MM or HH:MM:SS format")
    for name, part in zip(("hour", "minute", "second"), parts, strict=False):
        _check_date_time_field(name, part)


def _check_date_time_field(name: str, text: str) -> None:
    if text == "*":
        return
    for part in text.split(","):
        value, slash, step = part.partition("/")
        low, high = _LIMITS[name]
        if slash and not _is_repeat_interval(step, name):
            raise OperationError(f"step {step!r} in the {name} field is not a positive number")
        ends = value.split("..")
        numbers = [_parse_field_number(end, name) for end in ends]
        if len(numbers) > 2 or not all(low <= number <= high for number in numbers):
            raise OperationError(f"the {name} {value!r} is not in {low}..{high}")
        if numbers[-1] < numbers[0]:
            raise OperationError(f"the {name} range {value!r} ends before it starts")
        if slash and len(numbers) == 1 and numbers[0] + float(step) > high:
            raise OperationError(f"the {name} step {step!r} produces a value above {high}")


def _is_repeat_interval(text: str, name: str) -> bool:
    pattern = r"\d+(\.\d+)?" if name == "second" else r"\d+"
    return bool(re.fullmatch(pattern, text)) and float(text) > 0


def _parse_field_number(text: str, name: str) -> float:
    pattern = r"\d{1,2}(\.\d+)?" if name == "second" else r"\d{1,4}"
    if not re.fullmatch(pattern, text):
        raise OperationError(f"{text!r} is not a valid {name}")
    number = float(text)
    # systemd maps two-digit years to 1970-2069.
    if name == "year" and number < 100:
        return number + (2000 if number < 70 else 1900)
    return number


def estimate_interval_days(expression: str) -> int:
    """Return the usual number of days between the runs of a valid expression: 1, 7, or 31 for any that restricts the date."""
    if re.search(r"monthly|quarterly|annually|yearly|[-~][\d.,/]+(?: |$)", expression):
        return 31
    return 7 if re.match(r"(?i)weekly|mon|tue|wed|thu|fri|sat|sun", expression) else 1
