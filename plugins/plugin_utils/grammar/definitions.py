# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The grammars. Each accepts only what every file, command and driver that receives the value can represent. No I/O."""

from __future__ import annotations

import datetime
import ipaddress
import re
import stringprep
import unicodedata
from collections.abc import Callable
from dataclasses import replace

from ...module_utils.backup.scheduling import calendar, jobs
from ...module_utils.errors import OperationError
from ...module_utils.events import archive, encryption
from ...module_utils.postgresql.objects import ATTRIBUTES
from ...module_utils.valkey.host.config import parse_size
from ...module_utils.valkey.slot_ranges import parse_ranges
from .matching import FreeFormMapping, Grammar

_NO_OUTER_SPACE = r"(?!\s).*(?<!\s)"
_WORD = r"[A-Za-z0-9_][A-Za-z0-9_.-]"
# The name becomes part of a file name in the secret store, where a rotation appends these suffixes.
_NAMES_SECRET = r"(?!.*\.(next|previous)\Z)(?!.*/)"
# Servers read these as hashes, but the collection logs in with the value itself.
_NO_HASH = r"(?!SCRAM-SHA-256\$|md5[0-9a-f]{32}\Z|#[0-9a-f]{64}\Z)"
# Source: https://valkey.io/topics/acl/. reset and resetpass would remove the user's declared password.
_ACL_PERMISSION = (
    r"(~|%(R|W|RW|WR)~|&)[^\s()]*|[+-][a-z][\w.-]*(\|[\w-]+)?|db=[0-9,]+|(all|reset)(keys|channels|dbs)|(all|no)commands"
    r"|[+-]@(all|keyspace|read|write|set|sortedset|list|hash|string|bitmap|hyperloglog|geo|stream|pubsub|admin|fast|slow"
    r"|blocking|dangerous|connection|transaction|scripting)"
)
_ACL_RULE = (
    rf"{_ACL_PERMISSION}|\(\s*({_ACL_PERMISSION})(\s+({_ACL_PERMISSION}))*\s*\)"
    r"|on|off|nopass|clearselectors|(skip-)?sanitize-payload|>\S+|#(?-i:[0-9a-f]{64})"
)


def allow_empty(grammar: Grammar) -> Grammar:
    """Return a grammar that also accepts an empty string and null."""
    return replace(grammar, optional=True)


def split_hba_line(line: str) -> list[str]:
    """Return the fields of a pg_hba.conf line with their quotes, and without its comment.

    Only double quotes group words (PostgreSQL manual, "The pg_hba.conf File"). HBA_LINE rejects the kinds of white space that
    PostgreSQL does not treat as separators.
    """
    return [field for field in re.findall(r'#.*|(?:"[^"]*"|[^\s"#])+', line) if not field.startswith("#")]


def _parser_to_predicate(parse: Callable[[str], object]) -> Callable[[str], bool]:
    """Return a predicate that is false if a parser raises OperationError or ValueError."""

    def is_valid(text: str) -> bool:
        try:
            parse(text)
        except (OperationError, ValueError):
            return False
        return True

    return is_valid


def _is_saslprep_stable(text: str) -> bool:
    """Return whether SASLprep (RFC 4013) leaves a password unchanged. Only some PostgreSQL drivers apply it."""
    return text.isprintable() and unicodedata.is_normalized("NFKC", text) and not any(map(stringprep.in_table_b1, text))


def _is_name_or_ip(text: str) -> bool:
    if re.fullmatch(r"[0-9.]+|.*:.*", text):
        return "%" not in text and _parser_to_predicate(ipaddress.ip_address)(text)
    return len(text) <= 253 and all(
        re.fullmatch(r"(?a)\w[\w-]{0,62}", one) for one in text.removesuffix(".").split(".")
    )


def _is_url(text: str) -> bool:
    match = re.fullmatch(
        r"(?i)https?://(?:[\w.~!$&'()*+,;=:%-]*@)?(?:\[(.*?)]|([^/:?#]*))(?::\d{1,5})?(?:[/?#]\S*)?", text
    )
    return bool(
        match
        and text.isascii()
        and _is_name_or_ip(match[1] or match[2] or "")
        and not re.search(r"%(?![0-9A-Fa-f]{2})", text)
    )


def _is_identifier(text: str) -> bool:
    # PostgreSQL truncates at NAMEDATALEN - 1 bytes. $holdfast$ delimits the DO blocks in postgresql/*_privileges.py.
    return text.isprintable() and len(text.encode()) <= 63 and "$holdfast$" not in text


def _is_timestamp(text: str) -> bool:
    day = re.fullmatch(
        r"(.+?)([ T]([01]?\d|2[0-3]):[0-5]\d(:[0-5]\d(\.\d+)?)? ?(Z|[+-][01]?\d(:?[0-5]\d)?|[A-Z][\w/]+)?)?", text
    )
    forms = ("%Y-%m-%d", "%b %d %Y", "%B %d %Y", "%d %b %Y", "%d %B %Y")
    return text == "infinity" or any(day and _has_date_format(day[1].replace(",", ""), form) for form in forms)


def _has_date_format(day: str, form: str) -> bool:
    return _parser_to_predicate(lambda text: datetime.datetime.strptime(f"{text} +0000", f"{form} %z"))(day)


def _has_valid_acl_order(text: str) -> bool:
    """Return whether no pattern follows the one that matches everything, which Valkey rejects."""
    outside, selectors = re.sub(r"\(.*?\)", "", text, flags=re.DOTALL), re.findall(r"\((.*?)\)", text, re.DOTALL)
    keys = r"(?<!\S)(~\*|allkeys)\s((?!resetkeys).)*(?<!\S)(%\w+~|~(?!\*(?!\S)))"
    channels = r"(?<!\S)(&\*|allchannels)\s((?!resetchannels).)*(?<!\S)&(?!\*(?!\S))"
    return not any(re.search(f"(?is){keys}|{channels}", rules) for rules in (outside, *selectors))


# Text that is quoted wherever it is used.
LINE = Grammar("one line of text")
VALUE = Grammar("one line of text, a number or a boolean", optional=True, scalars=True, secret=True)
TEXT = Grammar("text without control characters", scalars=True, multiline=True, secret=True)
TOKEN = Grammar("one line of text without spaces at the start or end", _NO_OUTER_SPACE, scalars=True, secret=True)
WORD = Grammar("letters, digits, underscores, dots and hyphens, not starting with a dot or hyphen", f"{_WORD}*")

# Secrets. Files in INI format drop spaces at both ends of a value.
# Passphrases and access keys also pass through environment variables, whose size the kernel limits.
PASSPHRASE = replace(TOKEN, scalars=False, max_bytes=4096)
# libpq reads lines of about 1000 bytes from a service file. PgBouncer's auth_file has a similar limit, and doubles quotes.
_PASSWORD_BYTES = 256
USER_PASSWORD = Grammar(
    "printable characters in Unicode normalization form NFKC, without spaces at the start or end",
    _NO_OUTER_SPACE,
    _is_saslprep_stable,
    secret=True,
    max_bytes=_PASSWORD_BYTES,
)
# valkey_config expands these placeholders in the file that contains the replication password.
SYSTEM_PASSWORD = replace(
    USER_PASSWORD,
    expected=f"{USER_PASSWORD.expected}, that are not a password hash and do not contain {{port}}, {{bus_port}} or {{since",
    pattern=_NO_HASH + r"(?!.*\{(port\}|bus_port\}|since))" + _NO_OUTER_SPACE,
)
# etcd hashes passwords with bcrypt, which rejects longer ones.
ETCD_USER_PASSWORD = replace(USER_PASSWORD, max_bytes=72)
ETCD_SYSTEM_PASSWORD = replace(SYSTEM_PASSWORD, max_bytes=ETCD_USER_PASSWORD.max_bytes)
# Patroni's server decodes HTTP basic authentication as UTF-8, but its client encodes it as Latin-1.
HTTP_PASSWORD = Grammar(
    "printable ASCII characters without spaces at the start or end",
    r"(?! )[ -~]+(?<! )",
    secret=True,
    max_bytes=_PASSWORD_BYTES,
)
# When it creates a cluster, Patroni quotes these without a connection, which fails outside ASCII and doubles backslashes,
# and puts them in a DO block between $$ (patroni/postgresql/bootstrap.py, create_or_update_role).
BOOTSTRAP_PASSWORD = replace(
    HTTP_PASSWORD,
    expected=f"{HTTP_PASSWORD.expected}, that are not a password hash and do not contain $$ or a backslash",
    pattern=_NO_HASH + r"(?!.*(\$\$|\\))" + HTTP_PASSWORD.pattern,
)

# Names. pgBackRest's configuration has a section named global, and a section for the cluster.
CLUSTER = Grammar(f"up to 63 {WORD.expected}, other than global", rf"(?!global\Z){_WORD}{{0,62}}")
# An application names a role (with a suffix), a Valkey user, a certificate and a directory.
APPLICATION = Grammar(f"up to 41 {WORD.expected}", f"{_NAMES_SECRET}{_WORD}{{0,40}}")
# RFC 5280 (ub-common-name) limits the length.
CERTIFICATE = Grammar(f"up to 64 {WORD.expected}", f"{_WORD}{{0,63}}")
# The unquoted names that PgBouncer accepts in [databases] (lib/usual/cfparser.c).
DATABASE = Grammar(f"up to 63 {WORD.expected}", f"{_WORD}{{0,62}}")
STORAGE = Grammar("up to 48 letters, digits and the characters _ . @ -", rf"{_NAMES_SECRET}\w[\w.@-]{{0,47}}")
IDENTIFIER = Grammar(
    "up to 63 bytes of printable text without spaces at the start or end", _NO_OUTER_SPACE, _is_identifier
)
ROLE = Grammar(
    f"{IDENTIFIER.expected}, without a slash and not ending with .next or .previous",
    _NAMES_SECRET + _NO_OUTER_SPACE,
    _is_identifier,
)
CONSOLE_USER = Grammar("up to 63 bytes of printable text without spaces or commas", r"[^\s,]+", _is_identifier)
USER = Grammar(
    "up to 63 bytes of printable text without spaces or slashes, not ending with .next or .previous",
    rf"{_NAMES_SECRET}\S+",
    _is_identifier,
)
SLOT = Grammar("up to 63 lowercase letters, digits and underscores", r"[a-z0-9_]{1,63}")
JOB = Grammar(
    "up to 41 lowercase letters, digits, hyphens and underscores",
    test=_parser_to_predicate(lambda text: jobs.parse_jobs([{"name": text, "kind": "prune", "calendar": "daily"}])),
)
ARCHIVE = Grammar(
    "up to 63 lowercase letters, digits, hyphens and underscores",
    test=_parser_to_predicate(archive.validate_archive_name),
)
PARAMETER = Grammar("a parameter name of letters, digits, underscores and dots", r"(?a)[A-Za-z_]\w*(\.[A-Za-z_]\w*)*")
# Unlike SET, postgresql.conf accepts only one dot (guc-file.l, QUALIFIED_ID).
FILE_PARAMETER = Grammar("letters, digits, underscores and at most one dot", r"(?a)[A-Za-z_]\w*(\.[A-Za-z_]\w*)?")
OPTION = Grammar("an option name of letters, digits, hyphens and underscores", r"(?a)[A-Za-z][\w-]*")
VARIABLE = Grammar("letters, digits and underscores, not starting with a digit", r"(?a)[A-Za-z_]\w*")
SYSCTL = Grammar("a kernel parameter, such as vm.swappiness", r"(?a)/?\w[\w@:-]*([./][\w@:-]+)*")
PACKAGE = Grammar("a Debian package name", r"(?a)[a-z0-9][\w.+-]+(:[a-z0-9]+)?([<>]?=[\w.+~:*-]+)?")
LIBRARY = Grammar("a library name or path without spaces or commas", r"(?a)[\w$/][\w./+-]*")
INTERFACE = Grammar("a network interface name of up to 15 characters", f"{_WORD}{{0,14}}")

# Paths on the hosts. Service directories appear unquoted in systemd units, shell commands and the options of pg_ctl.
_COMPONENTS = r"(/(?!\.\.?(/|\Z))[\w.+@:=-]{1,255})+"
_DIRECTORY = "an absolute path of letters, digits and the characters _ . + @ : = -"
DATA_DIRECTORY = Grammar(_DIRECTORY, f"{_COMPONENTS}/?")
# File names are appended to these, and pgBackRest rejects a path with two consecutive slashes.
PATH = Grammar(f"{_DIRECTORY}, without a trailing slash", _COMPONENTS)
QUOTED_PATH = Grammar("an absolute path without consecutive slashes or a trailing space", r"(?!.*//)/.*(?<!\s)")

# Network
HOST = Grammar("a host name or an IP address", test=_is_name_or_ip)
# PostgreSQL truncates the application_name by which Patroni recognizes a replica.
MEMBER = Grammar("a host name or an IP address of up to 63 characters", ".{1,63}", _is_name_or_ip)
HOSTS = Grammar(
    "host names or IP addresses, separated by commas", test=lambda text: all(map(_is_name_or_ip, text.split(",")))
)
SUBJECT_NAME = Grammar(
    "a DNS name, which may start with *., or an IP address",
    test=lambda text: _is_name_or_ip(re.sub(r"^(\*\.|dns:)", "", text)),
)
ADDRESS = Grammar("an IP address", r"[^%]+", _parser_to_predicate(ipaddress.ip_address))
SOURCE = Grammar(
    "an IP address, or a network in CIDR notation",
    r"[0-9A-Fa-f:.]+(/(0|[1-9][0-9]*))?",
    _parser_to_predicate(lambda text: ipaddress.ip_network(text, strict=False)),
)
NETWORK = replace(
    SOURCE, expected="a network in CIDR notation, such as 192.0.2.0/24", pattern=r"[0-9A-Fa-f:.]+/(0|[1-9][0-9]*)"
)
LISTENER = Grammar(
    "*, a host name or an IP address",
    test=lambda text: text == "*" or _is_name_or_ip(re.sub(r"^\[(.*)]$", r"\1", text)),
)
LISTENERS = Grammar(
    "*, host names or IP addresses, separated by commas",
    test=lambda text: all(one == "*" or _is_name_or_ip(one) for one in re.split(" *, *", text)),
)
VALKEY_BIND = Grammar(
    "*, ::* or addresses, separated by spaces and optionally prefixed with a hyphen",
    r"\S+( +\S+){0,15}",
    lambda text: all(
        one.removeprefix("-") in ("*", "::*") or _is_name_or_ip(one.removeprefix("-")) for one in text.split()
    ),
)
URL = Grammar("an http or https URL, with special characters percent-encoded", test=_is_url, secret=True)
ENDPOINT = Grammar(
    "a host name, an IP address or a URL",
    test=lambda text: _is_name_or_ip(text) or _is_url(text) or _is_url(f"https://{text}"),
    secret=True,
)
HOST_AND_PORT = Grammar(
    "a host and a port, such as mail.example.org:587", r"[^/@?#]+:\d+", lambda text: _is_url(f"https://{text}")
)
HTTP_PATH = Grammar("a URL path, such as /quorum", r"(?a)/[\w/?=&.-]*")
# Prometheus evaluates annotations as templates.
LINK = Grammar("a URL or a path without braces", r"[^{}]+")
EMAIL = Grammar("an email address", r".+@.+")

# Quantities and the servers' own languages
NUMBER = Grammar("a whole number", r"-?[0-9]+", scalars=True)
POSTGRESQL_SIZE = Grammar(
    "-1, or a number with an optional unit (B, kB, MB, GB, TB)", r"-1|[0-9]+(\.[0-9]+)? ?(B|[kMGT]B)?", scalars=True
)
POSTGRESQL_DURATION = Grammar(
    "a number with an optional unit (ms, s, min, h, d)", r"[0-9]+(\.[0-9]+)? ?(us|ms|s|min|h|d)?", scalars=True
)
LAG = Grammar(
    "a whole number with an optional unit (B, kB, MB, GB, TB) and no space", r"[0-9]+(B|[kMGT]B)?", scalars=True
)
ETCD_DURATION = Grammar("a duration in h, m or s, such as 1h", r"[0-9]+|([0-9]+(\.[0-9]+)?(ms|s|m|h))+", scalars=True)
PGBACKREST_SIZE = Grammar(
    "a whole number with an optional unit, such as 128MiB", r"(?ia)\d+(b|[kmgtp](i?b)?)?", scalars=True
)
RATE = Grammar(
    "bytes per second, such as 500K or 20M",
    test=_parser_to_predicate(lambda text: jobs.parse_byte_rate("rate", text)),
    scalars=True,
)
RCLONE_RATE = Grammar("bytes per second, such as 500K or 1.5M", r"(?ia)\d+(\.\d+)?([kmg]i?)?", scalars=True)
VALKEY_SIZE = Grammar(
    "a size, such as 512mb or 2gb", r"(?a)\w+", lambda text: parse_size(text) is not None, scalars=True
)
VALKEY_SHARE = Grammar("a size, or a percentage up to 100%", r"(?ia)\d+[kmg]?b?|(100|\d\d?)%", scalars=True)
VALKEY_BUFFER = Grammar("two sizes and a number of seconds, such as 512mb 128mb 60", r"(?ia)(\d+[kmg]?b? +){2}\d+")
VALKEY_SAVE = Grammar("seconds and a number of changes, such as 900 1", r"(?a)[1-9]\d* +\d+( +[1-9]\d* +\d+)*")
HASH_SLOTS = Grammar(
    "slots and ranges, such as 0-99 1000", test=_parser_to_predicate(parse_ranges), optional=True, scalars=True
)
ACL = Grammar(
    "rules in ACL SETUSER syntax, without reset or resetpass, and without patterns after ~* or &*",
    rf"(?i)\s*({_ACL_RULE})(\s+({_ACL_RULE}))*\s*",
    _has_valid_acl_order,
    multiline=True,
    secret=True,
)
# A final backslash would continue the line. The hba_line rule validates the fields.
HBA_LINE = Grammar(
    "one line with balanced double quotes, no final backslash, and no unquoted no-break space or other Unicode space",
    r'([^"#\s]|[ \t]|"[^"]*")*(#.*)?(?<!\\)',
    secret=True,
)
ROLE_FLAG = Grammar(
    f"one of {', '.join(ATTRIBUTES)}, optionally prefixed with NO", f"(?ia)(NO)?({'|'.join(ATTRIBUTES)})"
)
TIMESTAMP = Grammar(
    "a date with an optional time, such as 2030-01-31 12:00+00, or infinity", test=_is_timestamp, scalars=True
)
# These appear unquoted in ALTER TABLE ... SET.
STORAGE_VALUE = Grammar("a number or a keyword", r"(?a)-?\d*\.?\d+(e-?\d+)?|[A-Za-z_]+", scalars=True)
CALENDAR = Grammar(
    "a systemd calendar expression, such as Sun 01:30", test=_parser_to_predicate(calendar.validate_expression)
)
SERIAL = Grammar("a hexadecimal serial number, as printed by openssl x509 -noout -serial", r"[0-9A-Fa-f:]+")
RECIPIENT = Grammar(
    "an age public key, as printed by age-keygen -y",
    test=_parser_to_predicate(lambda text: encryption.parse_age_recipients([text])),
    secret=True,
)
QUANTITY = Grammar(
    "a Kubernetes quantity, such as 2, 500m or 4Gi", r"(?a)\d+(\.\d+)?(m|k|[MGTP]|[KMGTP]i)?", scalars=True
)
IMAGE = Grammar("a container image reference", r"(?a)\w[\w./:@-]*")

# Free-form mappings. The servers decide which of the names exist.
SETTINGS = FreeFormMapping(PARAMETER, VALUE, nested=True)
DOCUMENT = FreeFormMapping(LINE, VALUE, nested=True)
# Alertmanager's message templates span several lines.
PROMETHEUS_DOCUMENT = FreeFormMapping(LINE, allow_empty(TEXT), nested=True, credentials=allow_empty(TOKEN))
PGBACKREST_OPTIONS = FreeFormMapping(OPTION, TOKEN)
VALKEY_SETTINGS = FreeFormMapping(WORD, VALUE, nested=True)
