# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Apply certificate rotation steps to the TLS directory on the controller.

A rotation adds these files to the layout in store.py: rotation.json (the current step), ca.key.next (the key of the new CA, whose
certificate is already in ca.crt), ca.key.previous and ca.crt.previous (the old CA, kept while it is still trusted), and the equivalents
for clients-ca. Every change is an atomic write or rename, so an interrupted run is completed by repeating the step.
"""

from __future__ import annotations

import datetime
import os
from collections.abc import Iterable

from ...module_utils.errors import OperationError
from ...module_utils.host.files.content import fsync_path
from .certificates import (
    CertificateAuthority,
    DesiredCertificate,
    encode_certificates_pem,
    encode_key_pem,
    encode_leaf_pem,
    generate_private_key,
    has_matching_key,
    issue_certificate,
    parse_ca,
)
from .rotation_steps import STATE_FILE, find_step_order_error, mark_step_verified, start_step
from .store import (
    CLIENT_CA,
    INTERNAL_CA,
    IssuanceOptions,
    create_next_ca_certificate,
    load_ca,
    load_ca_key,
    lock_directory,
    read_file_if_exists,
    read_rotation_state,
    require_client_ca,
    write_file_atomically,
)

# Lifetime of the probe certificates used to test which CAs a server trusts.
PROBE_DAYS = 1
# pgBackRest disconnects a client without a common name, which would look like a trust failure.
PROBE_NAME = "rotation-proof"
# The kind of probe for each step, and the suffixes of the certificate and the key of the CA that issues it.
PROBE_FILES = {"begin": ("trusted", ".crt", ".key.next"), "finish": ("distrusted", ".crt.previous", ".key.previous")}
# etcd members accept only peer certificates that include this name (see the etcd role).
PEER_NAME = "etcd-peer"
CA_AUDIENCES = {INTERNAL_CA: "members", CLIENT_CA: "clients"}


class CertificateRotation:
    """A certificate rotation in one TLS directory. The methods return descriptions of their changes, also in check mode."""

    def __init__(self, directory: str, options: IssuanceOptions, check_mode: bool) -> None:
        self._directory = directory
        self._options = options
        self._check_mode = check_mode
        self._actions: list[str] = []

    def start_step(self, step: str) -> list[str]:
        """Start or resume a step. Raises OperationError if the step is out of order, and OSError."""
        with lock_directory(self._directory, self._check_mode):
            state = read_rotation_state(self._directory)
            if blocker := find_step_order_error(state, step):
                raise OperationError(f"Nothing was changed. {blocker}")
            cas = self._load_cas()
            keyless = [self._get_file_path(name + ".key") for name, ca in cas.items() if ca.key is None]
            # A recovered directory is already in the begin step (recovery.py).
            if step == "begin" and keyless and state.step != "begin":
                raise OperationError(
                    f"Nothing was changed. {keyless[0]} is missing. Restore it before starting the rotation."
                )
            started = start_step(state, step, self._options.now)
            if started != state:
                self._write_file(f"start the {step} step", STATE_FILE, started.to_json().encode())
            handlers = {"begin": self._add_new_ca, "switch": self._switch_to_new_ca, "finish": self._remove_old_ca}
            for name, ca in cas.items() if step in handlers else ():
                handlers[step](name, ca)
            return self._actions

    def mark_step_verified(self, step: str) -> list[str]:
        """Record that a step was verified on every host. Raises OperationError if a different step is in progress, and OSError."""
        with lock_directory(self._directory, self._check_mode):
            state = read_rotation_state(self._directory)
            if self._check_mode:
                return []
            if state.step != step:
                raise OperationError(
                    f"A concurrent run changed the rotation step from {step} to {state.step or 'none'}."
                )
            verified = mark_step_verified(state)
            if verified == state:
                return []
            if verified.step:
                self._write_file(f"mark the {step} step as verified", STATE_FILE, verified.to_json().encode())
            else:
                # Delete the state file last, because the step can be repeated as long as it exists.
                for name in (INTERNAL_CA, CLIENT_CA):
                    self._delete_file(name + ".key.previous")
                    self._delete_file(name + ".crt.previous")
                self._delete_file(STATE_FILE)
            return self._actions

    def _add_new_ca(self, name: str, ca: CertificateAuthority) -> None:
        path = self._get_file_path(name + ".key.next")
        found = read_file_if_exists(path)
        key = generate_private_key() if found is None else load_ca_key(path, found)
        if found is None:
            self._write_file(f"generate a new CA key for {CA_AUDIENCES[name]}", name + ".key.next", encode_key_pem(key))
        if any(has_matching_key(certificate, key) for certificate in ca.certificates):
            return
        new_certificate = create_next_ca_certificate(name, key, self._options)
        text = f"trust the new CA for {CA_AUDIENCES[name]}"
        self._write_file(text, name + ".crt", encode_certificates_pem([*ca.certificates, new_certificate]))

    def _switch_to_new_ca(self, name: str, ca: CertificateAuthority) -> None:
        if read_file_if_exists(self._get_file_path(name + ".key.next")) is None:
            return
        if ca.key is not None and read_file_if_exists(self._get_file_path(name + ".key.previous")) is None:
            self._write_file(
                "save the old CA certificate",
                name + ".crt.previous",
                encode_certificates_pem([ca.signing_certificate]),
            )
            self._write_file("save the old CA key", name + ".key.previous", encode_key_pem(ca.key))
        self._actions.append(f"switch to the new CA for {CA_AUDIENCES[name]}")
        if not self._check_mode:
            os.replace(self._get_file_path(name + ".key.next"), self._get_file_path(name + ".key"))
            fsync_path(self._directory)

    def _remove_old_ca(self, name: str, ca: CertificateAuthority) -> None:
        path = self._get_file_path(name + ".crt.previous")
        found = read_file_if_exists(path)
        if found is None:
            return
        old = load_ca(path, found, None).certificates
        kept = [certificate for certificate in ca.certificates if certificate not in old]
        if len(kept) < len(ca.certificates):
            self._write_file(
                f"stop trusting the old CA for {CA_AUDIENCES[name]}", name + ".crt", encode_certificates_pem(kept)
            )

    def _load_cas(self) -> dict[str, CertificateAuthority]:
        """Return the CAs by name."""
        require_client_ca(self._directory)
        found = {}
        for name in (INTERNAL_CA, CLIENT_CA):
            path = self._get_file_path(name + ".crt")
            certificate = read_file_if_exists(path)
            if certificate is None:
                raise OperationError(f"{path} is missing, so there is nothing to rotate. Run site.yml first.")
            found[name] = load_ca(path, certificate, read_file_if_exists(self._get_file_path(name + ".key")))
        return found

    def _get_file_path(self, name: str) -> str:
        return os.path.join(self._directory, name)

    def _write_file(self, text: str, name: str, content: bytes) -> None:
        self._actions.append(text)
        if not self._check_mode:
            write_file_atomically(self._get_file_path(name), content)

    def _delete_file(self, name: str) -> None:
        if os.path.exists(self._get_file_path(name)):
            self._actions.append(f"delete {name}")
            os.unlink(self._get_file_path(name))
            fsync_path(self._directory)


def issue_probe_certificates(
    directory: str, organization: str, now: datetime.datetime, addresses: Iterable[str] = ()
) -> dict[str, str]:
    """Return the probe certificates (PEM) for testing which CAs the servers trust.

    `trusted` is issued by the new internal CA, which servers must already accept, and `distrusted` by the removed CA.
    `clients_trusted` and `clients_distrusted` are the equivalents for client-facing servers.

    addresses lists the probes' source addresses, which etcd compares with the names in the certificate.
    Raises OperationError and OSError.
    """
    with lock_directory(directory, True):
        state = read_rotation_state(directory)
        desired = DesiredCertificate(organization, PROBE_NAME, (PEER_NAME, *addresses), ("client",))
        pems = {}
        for name, prefix in ((INTERNAL_CA, ""), (CLIENT_CA, "clients_")) if state.step in PROBE_FILES else ():
            kind, *suffixes = PROBE_FILES[state.step]
            certificate_path, key_path = (os.path.join(directory, name + suffix) for suffix in suffixes)
            certificate, key = read_file_if_exists(certificate_path), read_file_if_exists(key_path)
            if certificate is not None and key is not None:
                ca = parse_ca(certificate, key)
                pems[prefix + kind] = encode_leaf_pem(issue_certificate(desired, ca, now, PROBE_DAYS)).decode()
        return pems
