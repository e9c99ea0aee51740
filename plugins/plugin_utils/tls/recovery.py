# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rebuild a lost TLS directory on the controller from the files on the hosts.

Host certificates can be recovered, but CA keys cannot. The directory therefore starts in the first step of a CA rotation, in which
every server trusts both the old and the new CAs. Existing certificates remain in use until the next step.
"""

from __future__ import annotations

import datetime
import os
from collections.abc import Mapping

from .certificates import CertificateAuthority, encode_certificates_pem, encode_key_pem, generate_private_key
from .rotation_steps import STATE_FILE, RotationState
from .store import (
    CLIENT_CA,
    INTERNAL_CA,
    IssuanceOptions,
    create_next_ca_certificate,
    load_ca,
    load_ca_key,
    lock_directory,
    read_file_if_exists,
    write_file_atomically,
)

# No certificate predates this, so none has to be reissued with the lost key.
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)


def recover_tls_directory(directory: str, host: str, pems: Mapping[str, str], options: IssuanceOptions) -> list[str]:
    """Copy a host's certificates and trusted CAs into the directory, and create new CAs alongside them.

    pems maps file names, including ca.crt, to contents. options applies to the new CAs.
    Existing files are preserved. Returns the names of the files that were missing. Raises OperationError and OSError.
    """
    leaves = {f"hosts/{host}/{name}": pem.encode() for name, pem in pems.items() if name.endswith(".pem")}
    with lock_directory(directory, False):
        missing = {
            name: pem for name, pem in leaves.items() if read_file_if_exists(os.path.join(directory, name)) is None
        }
        for name, pem in missing.items():
            write_file_atomically(os.path.join(directory, name), pem)
        members = load_ca(f"{host}:ca.crt", pems["ca.crt"].encode(), None)
        both = load_ca(f"{host}:both-ca.crt", pems.get("both-ca.crt", pems["ca.crt"]).encode(), None)
        others = tuple(certificate for certificate in both.certificates if certificate not in members.certificates)
        # If a single external CA signed for both members and clients, it is the previous CA for both.
        clients = CertificateAuthority(others) if others else members
        # Write the internal CA last, as store.py does, so that an interrupted run can be resumed.
        return [
            *missing,
            *_start_ca_rotation(directory, CLIENT_CA, clients, options),
            *_start_ca_rotation(directory, INTERNAL_CA, members, options),
        ]


def _start_ca_rotation(directory: str, name: str, old: CertificateAuthority, options: IssuanceOptions) -> list[str]:
    """Start a rotation away from a CA whose key is lost."""
    path = os.path.join(directory, name)
    if read_file_if_exists(path + ".crt") is not None:
        return []
    found = read_file_if_exists(path + ".key.next")
    key = generate_private_key() if found is None else load_ca_key(path + ".key.next", found)
    write_file_atomically(path + ".key.next", encode_key_pem(key))
    write_file_atomically(path + ".crt.previous", encode_certificates_pem(old.certificates))
    write_file_atomically(os.path.join(directory, STATE_FILE), RotationState("begin", EPOCH, False).to_json().encode())
    certificate = create_next_ca_certificate(name, key, options)
    write_file_atomically(path + ".crt", encode_certificates_pem([*old.certificates, certificate]))
    return [name + ".crt"]
