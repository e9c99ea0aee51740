# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Validate PostgreSQL settings against pg_settings. No I/O.

Sources: src/backend/utils/misc/guc.c (parse_int, parse_real, convert_to_base_unit) and bool.c of PostgreSQL 15 to 18.
"""

from __future__ import annotations

import difflib
import math
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

QUERY = "SELECT name, vartype, unit, min_val, max_val, enumvals, context FROM pg_catalog.pg_settings"

# Unless these are preloaded, DDL fails in a database with pgaudit, and hypertables appear to be empty.
ESSENTIAL_LIBRARIES = ("pgaudit", "timescaledb")
KIB = 1024
MEMORY = {"B": 1, "kB": KIB, "MB": KIB**2, "GB": KIB**3, "TB": KIB**4}
# In microseconds.
TIME = {"us": 1, "ms": 1000, "s": 10**6, "min": 60 * 10**6, "h": 3600 * 10**6, "d": 86400 * 10**6}
NUMBER = re.compile(
    r"\s*(?P<number>[+-]?(?:0[xX][0-9a-fA-F]+|\d+\.?\d*(?:[eE][+-]?\d+)?|\.\d+(?:[eE][+-]?\d+)?))\s*(?P<unit>[A-Za-z]*)\s*\Z"
)
OCTAL = re.compile(r"[+-]?0[0-7]+\Z")
BOOLEANS = ("true", "false", "yes", "no", "on", "off")
# Patroni manages these parameters and ignores configured values.
PATRONI_MANAGED = frozenset(("cluster_name", "hot_standby", "listen_addresses", "port"))


@dataclass(frozen=True)
class SettingDefinition:
    """A pg_settings row. unit is empty for unitless settings, and values lists the enum choices."""

    name: str
    kind: str
    unit: str = ""
    minimum: str = ""
    maximum: str = ""
    values: tuple[str, ...] = ()
    context: str = ""


def parse_setting_definitions(rows: Iterable[tuple[Any, ...]]) -> dict[str, SettingDefinition]:
    """Parse the result of QUERY into settings keyed by lowercase name."""
    found = (
        SettingDefinition(name, kind, unit or "", least or "", most or "", tuple(values or ()), context)
        for name, kind, unit, least, most, values, context in rows
    )
    return {setting.name.lower(): setting for setting in found}


def validate_parameters(
    parameters: Mapping[str, Any], settings: Mapping[str, SettingDefinition], prefixes: Iterable[str] = ()
) -> Iterator[str]:
    """Yield a message for each parameter the server would reject.

    Null parameters are skipped. settings comes from the running server. prefixes lists extensions that are not loaded yet;
    libraries preloaded by the parameters are included automatically.
    """
    known = {*prefixes, *_list_extension_guc_prefixes(parameters)}
    for name, value in parameters.items():
        if value is None:
            continue
        setting = settings.get(str(name).lower())
        if str(name).lower() in PATRONI_MANAGED:
            yield f"{name} is managed by Patroni and would be ignored. Remove the setting"
        elif setting is None:
            yield from _explain_unknown_setting(str(name), settings, known)
        elif fault := validate_value(setting, value):
            yield f"{name} is {value!r}, {fault}"


def list_preloaded_libraries(parameters: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield (setting name, library) for each preloaded library, without normalizing its name."""
    for name in ("shared_preload_libraries", "session_preload_libraries", "local_preload_libraries"):
        for library in str(parameters.get(name) or "").split(","):
            if library.strip():
                yield name, library.strip().strip('"')


def parse_library_names(setting: str) -> set[str]:
    """Return the names in a value of shared_preload_libraries, without $libdir and suffix."""
    words = (word.strip().strip("\"'") for word in setting.split(","))
    return {word.removeprefix("$libdir/").removesuffix(".so") for word in words if word}


def _list_extension_guc_prefixes(parameters: Mapping[str, Any]) -> Iterator[str]:
    for _name, library in list_preloaded_libraries(parameters):
        name = library.rpartition("/")[2]
        yield "cron" if name == "pg_cron" else name


@dataclass(frozen=True)
class HugePages:
    """A host's total number of reserved huge pages and the page size in bytes."""

    total: int
    size: int


def parse_huge_pages(text: str) -> HugePages:
    """Return the huge pages in /proc/meminfo (man 5 proc_meminfo; Hugepagesize is in kB)."""
    found = dict(re.findall(r"^(HugePages_Total|Hugepagesize):\s+(\d+)", text, re.MULTILINE))
    return HugePages(int(found.get("HugePages_Total", 0)), int(found.get("Hugepagesize", 0)) * KIB)


def find_startup_problems(
    parameters: Mapping[str, Any], has_library: Callable[[str], bool], pages: HugePages
) -> Iterator[str]:
    """Yield the problems that would prevent PostgreSQL from starting on a host with these parameters.

    has_library(library) returns whether a library is installed. pages describes the host's huge pages.
    A missing library or too few huge pages would cause the next server start to fail.
    """
    for name, library in list_preloaded_libraries(parameters):
        if not has_library(library):
            yield (
                f"{name} lists {library}, which is not installed on this host. Install its package on every PostgreSQL host "
                "(host_packages_extra), or remove it from the setting"
            )
    if str(parameters.get("huge_pages", "")).strip().lower() not in ("on", "true", "yes", "1"):
        return
    wanted = parse_shared_buffers(parameters.get("shared_buffers"))
    if pages.total * pages.size <= wanted:
        yield (
            f"huge_pages is on, but this host has {pages.total} huge pages of {pages.size // KIB} kB, which is not enough for "
            f"shared_buffers ({wanted // KIB} kB). Set huge_pages: try, or increase vm.nr_hugepages in host_sysctl_extra"
        )


def parse_shared_buffers(value: Any) -> int:
    """Return shared_buffers in bytes, or 0 if it is unset or invalid. A unitless value is a number of 8 kB blocks."""
    match = NUMBER.match(str(value if value is not None else ""))
    return int(_parse_number(match["number"], "integer") * MEMORY.get(match["unit"], 8 * KIB)) if match else 0


def _explain_unknown_setting(
    name: str, settings: Mapping[str, SettingDefinition], prefixes: Iterable[str]
) -> Iterator[str]:
    prefix, dot, _rest = name.partition(".")
    if dot and prefix in prefixes:
        return
    if dot and not any(known.startswith(prefix.lower() + ".") for known in settings):
        yield (
            f"{name} belongs to an extension that is not loaded. Add {prefix} to shared_preload_libraries "
            "or patroni_extension_prefixes"
        )
        return
    close = difflib.get_close_matches(name.lower(), settings, n=1, cutoff=0.6)
    hint = f"did you mean {settings[close[0]].name}?" if close else "see pg_settings for valid names"
    yield f"{name} is not a valid setting in this PostgreSQL version ({hint})"


def validate_value(setting: SettingDefinition, value: Any) -> str:
    """Return a clause explaining why the value is invalid, or an empty string if it is valid."""
    if isinstance(value, (Mapping, list, tuple)):
        return "but must be a single value"
    if setting.context == "internal":
        return "but this setting is fixed at build or initdb time"
    text = ("on" if value else "off") if isinstance(value, bool) else str(value)
    if setting.kind == "bool":
        return "" if _is_bool(text) else "but must be on or off"
    if setting.kind == "enum":
        return _validate_enum(setting, text)
    if setting.kind in ("integer", "real"):
        return _validate_number(setting, text)
    return ""


def normalize_value(setting: SettingDefinition, value: Any) -> str | float:
    """Normalize a value for comparison, as either a number in the setting's base unit or a string."""
    text = ("on" if value else "off") if isinstance(value, bool) else str(value)
    if setting.kind in ("integer", "real") and (match := NUMBER.match(text)):
        number = _parse_number(match["number"], setting.kind) * (
            _get_unit_conversion_factor(match["unit"], setting.unit) or 1
        )
        # pg_settings shows six significant digits.
        return round(number) if setting.kind == "integer" else float(f"{number:g}")
    if setting.kind in ("bool", "enum") and _is_bool(text):
        return "on" if text.strip().lower().startswith(("t", "y", "on", "1")) else "off"
    return text.lower() if setting.kind == "enum" else text


def _is_bool(text: str) -> bool:
    lowered = text.strip().lower()
    if lowered in {"0", "1"}:
        return True
    # Any unambiguous prefix is valid; "o" could mean on or off.
    return bool(lowered) and lowered != "o" and any(word.startswith(lowered) for word in BOOLEANS)


def _validate_enum(setting: SettingDefinition, text: str) -> str:
    lowered = text.strip().lower()
    if lowered in {value.lower() for value in setting.values}:
        return ""
    # The server accepts these legacy spellings but does not list them.
    if lowered in {"true", "false", "yes", "no", "1", "0"} and {"on", "off"} <= set(setting.values):
        return ""
    return f"but must be one of {', '.join(setting.values)}"


def _validate_number(setting: SettingDefinition, text: str) -> str:
    match = NUMBER.match(text)
    if match is None:
        return f"but must be a number{_format_unit_hint(setting)}{_format_range_hint(setting)}"
    number = _parse_number(match["number"], setting.kind)
    if match["unit"]:
        factor = _get_unit_conversion_factor(match["unit"], setting.unit)
        if factor is None:
            return f"but the unit {match['unit']!r} is invalid. Expected a number{_format_unit_hint(setting)}{_format_range_hint(setting)}"
        number *= factor
    if setting.kind == "integer":
        number = float(round(number))
    if math.isnan(number) or not float(setting.minimum) <= number <= float(setting.maximum):
        return f"but must be{_format_range_hint(setting).removeprefix(',')}"
    return ""


def _parse_number(text: str, kind: str) -> float:
    """Parse a number using C rules: a 0x prefix means hexadecimal and, for integers, a leading 0 means octal."""
    if "x" in text.lower():
        return float(int(text, 16))
    if kind == "integer" and OCTAL.match(text):
        return float(int(text, 8))
    return float(text)


def _parse_base_unit(unit: str) -> tuple[Mapping[str, int], float] | None:
    """Return (compatible units, size) for a unit such as 8kB, or None for a unitless setting."""
    match = re.fullmatch(r"(\d*)([A-Za-z]+)", unit)
    if match is None:
        return None
    for units in (MEMORY, TIME):
        if match[2] in units:
            return units, float(match[1] or 1) * units[match[2]]
    return None


def _get_unit_conversion_factor(unit: str, base: str) -> float | None:
    found = _parse_base_unit(base)
    if found is None or unit not in found[0]:
        return None
    return found[0][unit] / found[1]


def _format_unit_hint(setting: SettingDefinition) -> str:
    found = _parse_base_unit(setting.unit)
    return f" with an optional unit ({', '.join(found[0])})" if found else " without a unit"


def _format_range_hint(setting: SettingDefinition) -> str:
    unit = f" in units of {setting.unit}" if setting.unit else ""
    return f", in the range {setting.minimum} to {setting.maximum}{unit}"
