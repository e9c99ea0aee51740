# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Carries the steps of a rotation out on the certificates' folder of the controller.

Beside the layout of store.py: rotation.json, the step; ca.key.next, the key of the authority to come, whose certificate stands in
ca.crt already; ca.key.previous and ca.crt.previous, those of the one before, until nobody trusts it any more; and the same of clients-ca.
Every change is a file that is written whole or renamed; a killed run is completed by taking the same step again.

In a folder of an earlier release one authority signed for members and clients. It remains the clients', so that their certificates
stay good; the members get a new one.
"""

from __future__ import annotations

import datetime
import os
from collections.abc import Iterable
from dataclasses import dataclass

from ...module_utils.files.content import sync
from ...module_utils.refusal import Refusals
from . import passphrase
from .certificates import (
    Authority,
    DesiredState,
    belongs,
    certificate_pem,
    issue,
    leaf_pem,
    make_authority,
    make_key,
    parse_authority,
)
from .steps import STATE_FILE, State, prove, refusal, take
from .store import CLIENTS, KINDS, MEMBERS, locked, read_authority, read_if_there, read_key, read_rotation, write_whole

# Certificates that only show what a server trusts are good for this long.
PROOF_DAYS = 1
# pgBackRest hangs up on a client without a name, as if it did not trust it.
PROOF_NAME = "rotation-proof"
# Certificate and key of the authority that servers must take already, or no more.
PROOF_FILES = {"begin": (".crt", ".key.next"), "finish": (".crt.previous", ".key.previous")}
# Members of etcd talk only to certificates with this name among their own (role etcd).
PEER_NAME = "etcd-peer"
OWNERS = {MEMBERS: "members", CLIENTS: "clients"}


@dataclass(frozen=True)
class Taken:
    """What came of it. texts: what was done, or in check mode would be."""

    state: State
    texts: tuple[str, ...] = ()


class Rotation:
    """The rotation in one folder."""

    def __init__(self, folder: str, organization: str, now: datetime.datetime, ca_days: int, check_mode: bool) -> None:
        self._folder = folder
        self._organization = organization
        self._now = now
        self._ca_days = ca_days
        self._check_mode = check_mode
        self._texts: list[str] = []

    def take(self, step: str) -> Taken:
        """Begin the step, or continue with it. Raises Refusals where another one is due, and OSError."""
        with locked(self._folder, self._check_mode):
            state = read_rotation(self._folder)
            refused = refusal(state, step)
            if refused:
                raise Refusals([f"Nothing was changed: {refused}"])
            authorities = self._authorities()
            keyless = [self._path(name + ".key") for name, authority in authorities.items() if authority.key is None]
            # A recovered folder has begun already (recovery.py).
            if step == "begin" and keyless and state.step != "begin":
                raise Refusals([f"Nothing was changed: {keyless[0]} is missing: put it back for the rotation"])
            taken = take(state, step, self._now)
            if taken != state:
                self._do(f"take the step {step}", STATE_FILE, taken.to_json().encode())
            if step == "begin":
                authorities = self._separate(authorities)
            acts = {"leaves": lambda *_: None, "begin": self._begin, "switch": self._switch, "finish": self._finish}
            for name, authority in authorities.items():
                acts[step](name, authority)
            return Taken(taken, tuple(self._texts))

    def prove(self, step: str) -> Taken:
        """Note that every host is as the step wants it. Raises Refusals where another step is under way, and OSError."""
        with locked(self._folder, self._check_mode):
            state = read_rotation(self._folder)
            if self._check_mode:
                return Taken(state)
            if state.step != step:
                raise Refusals(
                    [f"the step under way is {state.step or 'none'} now, not {step}: another run was faster"]
                )
            proven = prove(state)
            if proven == state:
                return Taken(state)
            if proven.step:
                self._do(f"note that {step} is proven", STATE_FILE, proven.to_json().encode())
            else:
                # The state last: as long as it is there, the step can be repeated.
                for name in (MEMBERS, CLIENTS):
                    self._delete(name + ".key.previous")
                    self._delete(name + ".crt.previous")
                self._delete(STATE_FILE)
            return Taken(proven, tuple(self._texts))

    def _separate(self, authorities: dict[str, Authority]) -> dict[str, Authority]:
        """Return the authorities to replace: not the clients' where it is, or becomes, the one that members had."""
        members, clients = authorities[MEMBERS], authorities.get(CLIENTS)
        if members.key is None:
            return authorities
        if clients is None:
            self._do("keep the authority for clients", CLIENTS + ".key", passphrase.stored(members.key))
            self._do("trust it where clients come in", CLIENTS + ".crt", certificate_pem([members.signing]))
        if clients is None or belongs(clients.signing, members.key):
            return {MEMBERS: members}
        return authorities

    def _begin(self, name: str, authority: Authority) -> None:
        path = self._path(name + ".key.next")
        found = read_if_there(path)
        key = make_key() if found is None else read_key(path, found)
        if found is None:
            self._do(f"make the key of a new authority for {OWNERS[name]}", name + ".key.next", passphrase.stored(key))
        if any(belongs(certificate, key) for certificate in authority.certificates):
            return
        kind = f"{KINDS[name]} {self._now:%Y-%m-%d %H:%M:%S}"
        made = make_authority(self._organization, key, self._now, self._ca_days, kind)
        text = f"trust the new authority for {OWNERS[name]}, too"
        self._do(text, name + ".crt", certificate_pem([*authority.certificates, made]))

    def _switch(self, name: str, authority: Authority) -> None:
        if read_if_there(self._path(name + ".key.next")) is None:
            return
        if authority.key is not None and read_if_there(self._path(name + ".key.previous")) is None:
            self._do("keep the old authority", name + ".crt.previous", certificate_pem([authority.signing]))
            self._do("keep its key", name + ".key.previous", passphrase.stored(authority.key))
        self._texts.append(f"issue by the new authority for {OWNERS[name]}")
        if not self._check_mode:
            os.replace(self._path(name + ".key.next"), self._path(name + ".key"))
            sync(self._folder)

    def _finish(self, name: str, authority: Authority) -> None:
        path = self._path(name + ".crt.previous")
        found = read_if_there(path)
        if found is None:
            return
        old = read_authority(path, found, None).certificates
        kept = [certificate for certificate in authority.certificates if certificate not in old]
        if len(kept) < len(authority.certificates):
            self._do(f"end the trust in the old authority for {OWNERS[name]}", name + ".crt", certificate_pem(kept))

    def _authorities(self) -> dict[str, Authority]:
        """Return the authorities by name; the clients' is not there in a folder of an earlier release."""
        found = {}
        for name in (MEMBERS, CLIENTS):
            path = self._path(name + ".crt")
            certificate = read_if_there(path)
            if certificate is not None:
                found[name] = read_authority(path, certificate, read_if_there(self._path(name + ".key")))
        if MEMBERS not in found:
            raise Refusals([f"{self._path('ca.crt')} is missing: there is nothing to rotate, run site.yml first"])
        return found

    def _path(self, name: str) -> str:
        return os.path.join(self._folder, name)

    def _do(self, text: str, name: str, content: bytes) -> None:
        self._texts.append(text)
        if not self._check_mode:
            write_whole(self._path(name), content)

    def _delete(self, name: str) -> None:
        if os.path.exists(self._path(name)):
            self._texts.append(f"delete {name}")
            os.unlink(self._path(name))
            sync(self._folder)


def strangers(
    folder: str, organization: str, now: datetime.datetime, addresses: Iterable[str] = ()
) -> tuple[State, dict[str, str]]:
    """Return (the rotation under way, client PEMs that show what servers trust).

    `trusted` is by the members' authority to come, which servers must accept already, `distrusted` by the one that was removed;
    `clients_trusted` and `clients_distrusted` are the same for servers that clients reach.

    Parameters: addresses, from which the certificates are shown: etcd compares them with the names.
    Raises Refusals and OSError.
    """
    with locked(folder, True):
        state = read_rotation(folder)
        desired = DesiredState(organization, PROOF_NAME, (PEER_NAME, *addresses), ("client",))

        def proof(name: str) -> str | None:
            ends = PROOF_FILES.get(state.step, ("", ""))
            certificate, key = (read_if_there(os.path.join(folder, name + end)) for end in ends)
            if certificate is None or key is None:
                return None
            authority = parse_authority(certificate, passphrase.opened(os.path.join(folder, name + ends[1]), key))
            return leaf_pem(issue(desired, authority, now, PROOF_DAYS)).decode()

        members, clients = proof(MEMBERS), proof(CLIENTS)
        if state.step == "begin":
            # They trust members as well, so where the clients' authority stays the members' new one is the proof.
            pems = {"trusted": members, "clients_trusted": clients or members}
        else:
            pems = {"distrusted": members, "clients_distrusted": clients}
        return state, {kind: pem for kind, pem in pems.items() if pem}
