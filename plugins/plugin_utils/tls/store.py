# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Manage the TLS directory of the secret store: read certificates, issue missing ones, and write files atomically.

The internal CA (ca.key, ca.crt) issues hosts/<host>/<service>.pem. The client CA (clients-ca.key, clients-ca.crt) issues
clients/<name>.key and clients/<name>.crt, plus any driver-specific formats. See rotation.py for the files added during a rotation.
"""

from __future__ import annotations

import contextlib
import datetime
import fcntl
import os
import secrets
import tempfile
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from ...module_utils.errors import AggregateError, OperationError
from ...module_utils.host.files.content import create_directories, fsync_path
from ..outdated import SINGLE_CA_STEP, OldReleaseError, has_client_ca
from . import revocation
from .certificates import (
    CertificateAuthority,
    DesiredCertificate,
    LeafCertificate,
    create_ca_certificate,
    encode_certificates_pem,
    encode_key_der,
    encode_key_pem,
    encode_leaf_pem,
    encode_pkcs12,
    find_reissue_reason,
    generate_private_key,
    is_pkcs12_current,
    issue_certificate,
    merge_trusted_certificates,
    parse_ca,
    parse_leaf_certificate,
    parse_private_key,
    validate_external_certificate,
)
from .rotation_steps import STATE_FILE, RotationState

# The base file names of the CAs.
INTERNAL_CA = "ca"
CLIENT_CA = "clients-ca"
CA_COMMON_NAMES = {INTERNAL_CA: "persistence CA", CLIENT_CA: "clients CA"}
CA_KEY_FILES = tuple(f"{name}.key{end}" for name in CA_COMMON_NAMES for end in ("", ".next", ".previous"))
# Longer than any CA is valid. No certificate outlives its CA.
UNLIMITED_DAYS = 365_000


@dataclass(frozen=True)
class IssuanceOptions:
    """Settings for issuing certificates. Durations are in days, and now is a timezone-aware UTC time.

    days: the lifetime of a certificate, or 0 for that of its CA. client_days: the same for clients, or 0 to use `days`.
    keys_dir, leaves_dir: the directories of the CA keys and of the issued certificates, if separate.
    """

    organization: str
    now: datetime.datetime
    days: int
    renew_days: int
    ca_days: int
    client_days: int = 0
    revoked_serials: frozenset[int] = frozenset()
    keys_dir: str = ""
    leaves_dir: str = ""


@dataclass
class HostCertificates:
    """The certificates for a host. A PEM is None if issuing was skipped in check mode.

    Members trust internal_ca_pem. Client-facing servers trust combined_ca_pem, which also has the client CA.
    crl_pem is empty unless a certificate is revoked.
    """

    internal_ca_pem: str | None = None
    combined_ca_pem: str | None = None
    pems: dict[str, str | None] = field(default_factory=dict)
    issue_reasons: dict[str, str] = field(default_factory=dict)
    crl_pem: str = ""


class CertificateStore:
    """The TLS directory for CAs managed by the collection."""

    def __init__(self, directory: str, options: IssuanceOptions, check_mode: bool) -> None:
        self._directory = directory
        self._keys = options.keys_dir or directory
        self._options = options
        self._check_mode = check_mode
        self._rotation = RotationState()

    def ensure_certificates(
        self,
        host: str,
        services: Mapping[str, DesiredCertificate],
        clients: Mapping[str, DesiredCertificate],
        forms: Mapping[str, Sequence[str]] | None = None,
    ) -> HostCertificates:
        """Return the host's PEMs by service, after issuing any missing, changed or expiring certificates.

        services and clients are keyed by name. forms lists each client's additional formats from CLIENT_FORMATS.
        The directory is locked for the duration of the call. Raises OperationError and OSError.
        """
        validate_certificate_lifetimes(self._options)
        require_matching_cas(self._directory, self._keys)
        outcome = HostCertificates()
        with lock_directory(self._directory, self._check_mode):
            self._rotation = read_rotation_state(self._directory)
            members, others = self._ensure_cas(outcome)
            if self._options.revoked_serials and members is not None:
                self._ensure_crls(CertificateAuthority(merge_trusted_certificates(members, others or members)), outcome)
            leaves = LeafCertificateFiles(
                self._options.leaves_dir or self._directory, self._options, self._rotation, self._check_mode
            )
            for service, desired in services.items():
                outcome.pems[service] = leaves.ensure_host_certificate(host, service, desired, members, outcome)
            for name, desired in clients.items():
                leaves.ensure_client_certificate(name, desired, others, outcome)
                if forms and forms.get(name) and others is not None:
                    outcome.issue_reasons |= ensure_der_and_pkcs12_files(
                        self._directory, name, forms[name], others, self._check_mode
                    )
        return outcome

    def _ensure_cas(self, outcome: HostCertificates) -> tuple[CertificateAuthority | None, CertificateAuthority | None]:
        """Return the internal CA and the client CA."""
        require_client_ca(self._directory)
        # Create the internal CA last, so that an interrupted run cannot be mistaken for the single-CA layout.
        clients = self._ensure_ca(CLIENT_CA, outcome)
        members = self._ensure_ca(INTERNAL_CA, outcome)
        if members is not None:
            outcome.internal_ca_pem = (
                read_file_if_exists(os.path.join(self._directory, INTERNAL_CA + ".crt")) or b""
            ).decode()
            outcome.combined_ca_pem = encode_certificates_pem(
                merge_trusted_certificates(members, clients or members)
            ).decode()
        return members, clients

    def _ensure_ca(self, name: str, outcome: HostCertificates) -> CertificateAuthority | None:
        key_path, path = os.path.join(self._keys, name + ".key"), os.path.join(self._directory, name + ".crt")
        key, certificate = read_file_if_exists(key_path), read_file_if_exists(path)
        if certificate is None:
            outcome.issue_reasons[name] = "is missing"
            if self._check_mode:
                return None
            # Reuse the key if a previous run was interrupted between writing the two files.
            private = generate_private_key() if key is None else load_ca_key(key_path, key)
            key = encode_key_pem(private)
            write_file_atomically(key_path, key)
            created = create_ca_certificate(
                self._options.organization, private, self._options.now, self._options.ca_days, CA_COMMON_NAMES[name]
            )
            certificate = encode_certificates_pem([created])
            write_file_atomically(path, certificate)
        ca = load_ca(path, certificate, key)
        if not self._rotation.is_ca_rotation:
            require_unexpired_ca(path, ca, self._options)
        return ca

    def _ensure_crls(self, trusted: CertificateAuthority, outcome: HostCertificates) -> None:
        path, options = os.path.join(self._directory, revocation.FILE), self._options
        found = read_file_if_exists(path) or b""
        requested = revocation.build_crls(
            found, trusted.certificates, options.revoked_serials, lambda: read_ca_keys(self._keys), options.now
        )
        outcome.crl_pem = requested.decode()
        if requested != found:
            outcome.issue_reasons[revocation.FILE] = "does not match tls_revoked or the CAs"
            if not self._check_mode:
                write_file_atomically(path, requested)


@dataclass(frozen=True)
class LeafCertificateFiles:
    """The host and client certificates in a TLS directory that the caller has locked."""

    directory: str
    options: IssuanceOptions
    rotation: RotationState
    check_mode: bool

    def ensure_host_certificate(
        self,
        host: str,
        service: str,
        desired: DesiredCertificate,
        ca: CertificateAuthority | None,
        outcome: HostCertificates,
    ) -> str | None:
        """Return a service's PEM, after issuing it if necessary. Return None if check mode has skipped that."""
        path = os.path.join(self.directory, "hosts", host, service + ".pem")
        found = read_file_if_exists(path)
        reason = self._find_reissue_reason(found, desired, ca, self.options.days)
        if not reason and found is not None:
            return found.decode()
        outcome.issue_reasons[service] = reason
        if self.check_mode or ca is None:
            return None
        pem = encode_leaf_pem(self._issue_certificate(path, desired, ca, self.options.days))
        write_file_atomically(path, pem)
        return pem.decode()

    def ensure_client_certificate(
        self, name: str, desired: DesiredCertificate, ca: CertificateAuthority | None, outcome: HostCertificates
    ) -> None:
        """Issue a client's key and certificate if necessary."""
        base = os.path.join(self.directory, "clients", name)
        key, certificate = read_file_if_exists(base + ".key"), read_file_if_exists(base + ".crt")
        found = None if key is None or certificate is None else key + certificate
        days = self.options.client_days or self.options.days
        reason = self._find_reissue_reason(found, desired, ca, days)
        # A recovered directory (recovery.py) has no signing key until the switch step.
        recovered = ca is not None and ca.key is None and self.rotation.step == "begin"
        if not reason or recovered:
            return
        outcome.issue_reasons["clients/" + name] = reason
        if self.check_mode or ca is None:
            return
        # An interruption between the two writes leaves a mismatched pair, which the next run reissues.
        leaf = self._issue_certificate(base + ".crt", desired, ca, days)
        write_files_atomically(
            {base + ".key": encode_key_pem(leaf.key), base + ".crt": encode_certificates_pem([leaf.certificate])}
        )

    def _issue_certificate(
        self, path: str, desired: DesiredCertificate, ca: CertificateAuthority, days: int
    ) -> LeafCertificate:
        try:
            return issue_certificate(desired, ca, self.options.now, days or UNLIMITED_DAYS)
        except OperationError as error:
            remedy = "Import it with secrets.yml, or set tls_keys_dir to the directory that contains it"
            raise OperationError(f"{path} must be issued, but {error}. {remedy}.") from error

    def _find_reissue_reason(
        self, found: bytes | None, desired: DesiredCertificate, ca: CertificateAuthority | None, days: int
    ) -> str:
        if found is None:
            return "is missing"
        if ca is None:
            return "the CA is missing"
        try:
            leaf = parse_leaf_certificate(found)
        except OperationError as error:
            return str(error)
        if leaf.certificate.serial_number in self.options.revoked_serials:
            return "is revoked"
        # Without a lifetime, any certificate that expires before its CA is due. That needs the CA's key.
        renew_days = self.options.renew_days if days or ca.key is None else UNLIMITED_DAYS
        renew_before, since = datetime.timedelta(days=renew_days), self.rotation.start_time
        return find_reissue_reason(leaf, desired, ca, self.options.now, renew_before, since=since)


def ensure_der_and_pkcs12_files(
    directory: str, name: str, forms: Sequence[str], ca: CertificateAuthority, check_mode: bool
) -> dict[str, str]:
    """Write a client's key and certificate in additional formats, and return the reason for each file that was out of date."""
    base, reasons = os.path.join(directory, "clients", name), {}
    key, certificate = read_file_if_exists(base + ".key"), read_file_if_exists(base + ".crt")
    if key is None or certificate is None:
        return {}
    leaf = parse_leaf_certificate(key + certificate)
    for form in forms:
        for suffix, content in CLIENT_FORMATS[form](base, leaf, ca).items():
            if content is not None:
                reasons[f"clients/{name}{suffix}"] = "does not contain the current key and certificate"
                if not check_mode:
                    write_file_atomically(base + suffix, content)
    return reasons


def create_next_ca_certificate(name: str, key, options: IssuanceOptions):
    """Return the certificate of a CA that replaces another. The time in its subject distinguishes the two."""
    kind = f"{CA_COMMON_NAMES[name]} {options.now:%Y-%m-%d %H:%M:%S}"
    return create_ca_certificate(options.organization, key, options.now, options.ca_days, kind)


def read_ca_keys(directory: str) -> list:
    """Return all CA private keys in a directory, including rotation keys. Raises OperationError."""
    paths = [os.path.join(directory, name) for name in CA_KEY_FILES]
    return [load_ca_key(path, found) for path in paths if (found := read_file_if_exists(path)) is not None]


def require_client_ca(directory: str) -> None:
    """Raise OperationError if the directory has the single-CA layout of release 0.1."""
    members, clients = (os.path.join(directory, f"{name}.crt") for name in (INTERNAL_CA, CLIENT_CA))
    if os.path.exists(members) and not has_client_ca(directory):
        error = OldReleaseError(f"{directory} has a single CA for members and clients", SINGLE_CA_STEP)
        raise OperationError(f"{error}. If {clients} was lost, restore it instead.")


def require_matching_cas(directory: str, keys: str) -> None:
    """Raise OperationError unless the TLS directory and the key directory contain the same CA certificates."""
    if keys == directory:
        return
    here, there = (
        [read_file_if_exists(os.path.join(one, f"{name}.crt")) for name in CA_COMMON_NAMES] for one in (directory, keys)
    )
    if not any(there):
        raise OperationError(
            f"tls_keys_dir is {keys}, which does not contain ca.crt",
            "Set it to the tls_dir of the site that stores the CA keys.",
        )
    if here != there:
        raise OperationError(
            "The cluster's CAs do not match those in tls_keys_dir. Import the other site's store with secrets.yml."
        )


def _render_der(base: str, leaf: LeafCertificate, _ca: CertificateAuthority) -> dict[str, bytes | None]:
    requested = encode_key_der(leaf.key)
    return {".der": None if read_file_if_exists(base + ".der") == requested else requested}


def _render_pkcs12(base: str, leaf: LeafCertificate, ca: CertificateAuthority) -> dict[str, bytes | None]:
    """Return the file and its password, which stays the same when the certificate is renewed."""
    known = read_file_if_exists(base + ".p12.password")
    password = (known or secrets.token_urlsafe(24).encode()).decode().strip()
    found = read_file_if_exists(base + ".p12")
    current = found is not None and is_pkcs12_current(found, leaf, ca, password)
    return {
        ".p12.password": None if known else f"{password}\n".encode(),
        ".p12": None if current else encode_pkcs12(leaf, ca, password),
    }


# Driver-specific formats. Each function returns file contents by extension, with None for files that are up to date.
CLIENT_FORMATS: dict[str, Callable[[str, LeafCertificate, CertificateAuthority], dict[str, bytes | None]]] = {
    "der": _render_der,
    "pkcs12": _render_pkcs12,
}


def load_external_certificates(
    directory: str, host: str, services: Mapping[str, DesiredCertificate], now: datetime.datetime
) -> HostCertificates:
    """Return the PEMs from a directory of externally issued certificates. Raises AggregateError listing all problems."""
    path, clients_path = (os.path.join(directory, name + ".crt") for name in (INTERNAL_CA, CLIENT_CA))
    certificate, clients = read_file_if_exists(path), read_file_if_exists(clients_path)
    if certificate is None:
        raise OperationError(f"{path} is missing. Create the file and add the trusted CA certificates.")
    ca = load_ca(path, certificate, None)
    others = ca if clients is None else load_ca(clients_path, clients, None)
    outcome = HostCertificates(
        internal_ca_pem=certificate.decode(),
        combined_ca_pem=encode_certificates_pem(merge_trusted_certificates(ca, others)).decode(),
    )
    problems = []
    for service, desired in services.items():
        path = os.path.join(directory, "hosts", host, service + ".pem")
        pem, found = read_external_certificate(path, desired, ca, now)
        outcome.pems[service] = pem
        problems += [f"{path} {problem}." for problem in found]
    if problems:
        raise AggregateError(problems)
    return outcome


def read_external_certificate(
    path: str, desired: DesiredCertificate, ca: CertificateAuthority, now: datetime.datetime
) -> tuple[str | None, list[str]]:
    """Return the content of an externally issued PEM file and a list of its problems."""
    found = read_file_if_exists(path)
    if found is None:
        return None, ["is missing. Create the file and add the private key and certificate"]
    try:
        leaf = parse_leaf_certificate(found)
    except OperationError as error:
        return None, [f"cannot be used: {error}"]
    return found.decode(), validate_external_certificate(leaf, desired, ca, now)


def load_ca(path: str, certificate: bytes, key: bytes | None) -> CertificateAuthority:
    """Parse the CA whose certificates were read from path. Raises OperationError."""
    try:
        return parse_ca(certificate, key)
    except OperationError as error:
        raise OperationError(f"{path}: {error}. Restore ca.crt and ca.key from a backup.") from error


def load_ca_key(path: str, pem: bytes):
    """Return a CA's private key. Raises OperationError."""
    try:
        return parse_private_key(pem)
    except OperationError as error:
        raise OperationError(f"{path} cannot be used: {error}. Restore it from a backup.") from error


def validate_certificate_lifetimes(options: IssuanceOptions) -> None:
    """Raise OperationError if a new certificate would immediately be due for renewal."""
    for variable, days in (("tls_days", options.days), ("tls_client_days", options.client_days or options.days)):
        if days and options.renew_days >= days:
            raise OperationError(
                f"tls_renew_days is {options.renew_days} and {variable} is {days}, so every run would reissue "
                "all certificates. Set a lifetime longer than tls_renew_days."
            )


def require_unexpired_ca(path: str, ca: CertificateAuthority, options: IssuanceOptions) -> None:
    """Raise OperationError if the CA expires so soon that leaf certificates would be renewed on every run."""
    end = ca.signing_certificate.not_valid_after_utc
    if end - datetime.timedelta(days=options.renew_days) <= options.now:
        raise OperationError(
            f"{path} expires at {end:%Y-%m-%d %H:%M} UTC, within tls_renew_days ({options.renew_days} days). "
            "Create a new CA with rotate_certificates.yml -e rotate_certificates_ca=begin."
        )


def read_file_if_exists(path: str) -> bytes | None:
    """Return the content of a file, or None if it is missing."""
    try:
        with open(path, "rb") as stream:
            return stream.read()
    except FileNotFoundError:
        return None


def write_file_atomically(path: str, content: bytes) -> None:
    """Atomically write a file with mode 0600 in a directory with mode 0700."""
    write_files_atomically({path: content})


def write_files_atomically(contents: Mapping[str, bytes]) -> None:
    """Write several files, minimizing the window in which old and new versions are mixed."""
    temporaries: dict[str, str] = {}
    try:
        for path, content in contents.items():
            create_directories(os.path.dirname(path), 0o700)
            handle, temporaries[path] = tempfile.mkstemp(dir=os.path.dirname(path), prefix=".new-")
            with os.fdopen(handle, "wb") as stream:
                stream.write(content)
                stream.flush()
                os.fsync(handle)
        for path, temporary in temporaries.items():
            os.replace(temporary, path)
        for directory in {os.path.dirname(path) for path in contents}:
            fsync_path(directory)
    except BaseException:
        for temporary in temporaries.values():
            with contextlib.suppress(FileNotFoundError):
                os.unlink(temporary)
        raise


@contextlib.contextmanager
def lock_directory(directory: str, check_mode: bool) -> Iterator[None]:
    """Lock the directory exclusively, creating it first unless in check mode."""
    if check_mode and not os.path.isdir(directory):
        yield
        return
    if not check_mode:
        create_directories(directory, 0o700)
    handle = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.flock(handle, fcntl.LOCK_EX)
        yield
    finally:
        os.close(handle)


def read_rotation_state(directory: str) -> RotationState:
    """Return the directory's rotation state. Raises OperationError if the state file cannot be read."""
    path = os.path.join(directory, STATE_FILE)
    content = read_file_if_exists(path)
    try:
        return RotationState.from_json(content.decode()) if content is not None else RotationState()
    except ValueError as error:
        raise OperationError(f"{path} cannot be read ({error}). Restore it from a backup.") from error
