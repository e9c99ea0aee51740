# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The secret store of a run: open it, give access to its files, and save each change on the hosts before it is used.

The run works on a decrypted copy in a private directory, which is in memory where possible and is deleted when the run ends.
The processes that renew the run lock write each new revision to their hosts, so only the holder of the lock can change a secret.
cluster_secrets_dir has an encrypted copy, for playbooks that contact no host. If it has none and no store was opened, as in a
playbook that only imports roles, its files are used as they are.
"""

from __future__ import annotations

import contextlib
import fcntl
import hashlib
import json
import os
import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextvars import ContextVar
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from urllib.parse import quote, unquote

from ansible.errors import AnsibleError
from ansible.parsing.vault import VaultLib, VaultSecret

from ...module_utils.errors import OperationError
from ...module_utils.host.files import secret_store
from ...module_utils.host.files.content import create_file, read_text, replace_file
from ...module_utils.host.polling import wait_until
from .. import run_state
from ..ansible_adapter.variables import list_vault_passwords
from ..ansible_adapter.workers import RUN_DIRECTORY, link_private_directory
from . import revisions
from .revisions import Revision

FILE = "secrets.vault"
# A link to the private directory. That has the open store, its passphrase, and a link for each directory that the store replaces.
WORK = RUN_DIRECTORY / "holdfast-secrets"
FILES, PASSPHRASE = WORK / "store", WORK / "passphrase"
STATE = RUN_DIRECTORY / "holdfast-store.json"
DIGEST = RUN_DIRECTORY / "holdfast-store-digest"
# One file per location, with the encrypted copy that was found there.
COPIES = RUN_DIRECTORY / "holdfast-store-copies"
# One file per lock host, with the digest of the revision that it has confirmed.
CONFIRMATIONS = RUN_DIRECTORY / "holdfast-store-confirmations"
SAVE_SECONDS = 60
_is_locked = ContextVar("is_locked", default=False)


@dataclass(frozen=True)
class StoreState:
    """What the processes of a run know about the open store.

    directory: cluster_secrets_dir. lock_hosts: the hosts that must store a change; none for a playbook that contacts no host.
    content: the current revision, encrypted, or an empty string. ancestors, abandoned, is_local: see Revision.
    fingerprint: identifies the files and the passphrase of that revision. plain_files: the paths of files that await import.
    is_deferred: changes are saved when the run acquires the lock, before which it deploys nothing.
    """

    cluster: str
    directory: str
    lock_hosts: Sequence[str]
    content: str = ""
    ancestors: Sequence[str] = ()
    abandoned: Sequence[str] = ()
    is_local: bool = False
    fingerprint: str = ""
    plain_files: Sequence[str] = ()
    is_deferred: bool = False

    @property
    def digest(self) -> str:
        """The digest of the current revision, or an empty string."""
        return secret_store.compute_digest(self.content)

    def build_host_request(self) -> dict[str, object]:
        """Return the option with which a module stores the current revision on a host (secret_store.ARGUMENTS)."""
        return {name: getattr(self, name) for name in secret_store.ARGUMENTS}

    def write(self) -> None:
        """Publish this state to the other processes of the run."""
        replace_file(str(STATE), json.dumps(asdict(self)), mode=0o600)
        replace_file(str(DIGEST), self.digest, mode=0o600)


def read_state() -> StoreState | None:
    """Return the state of the open store, or None if this run has opened none."""
    return require_state() if STATE.exists() else None


def require_state() -> StoreState:
    """Return the state of the open store. Raises OSError if this run has opened none."""
    return StoreState(**json.loads(STATE.read_bytes()))


def read_digest() -> str:
    """Return the digest of the current revision, or an empty string. This is cheaper than read_state."""
    return read_text(str(DIGEST))


def add_copy(location: str, content: str) -> None:
    """Keep a copy that was found on a host or with the backups, for open_store."""
    COPIES.mkdir(exist_ok=True)
    (COPIES / quote(location, safe="")).write_text(content, encoding="utf-8")


def record_confirmation(host: str, digest: str) -> None:
    """Record that a lock host has a revision on disk."""
    CONFIRMATIONS.mkdir(exist_ok=True)
    replace_file(str(CONFIRMATIONS / quote(host, safe="")), digest, mode=0o600)


def is_confirmed(host: str, digest: str) -> bool:
    """Return whether a lock host has confirmed a revision."""
    return read_text(str(CONFIRMATIONS / quote(host, safe=""))) == digest


def decrypt(content: str, passwords: Sequence[bytes]) -> tuple[Revision, bytes] | None:
    """Return a revision and the password that opened it, or None if the passwords are wrong or the content is damaged."""
    for password in passwords:
        with contextlib.suppress(AnsibleError, ValueError, LookupError, TypeError):
            return Revision.from_json(VaultLib([("default", VaultSecret(password))]).decrypt(content)), password
    return None


def read_store_file(path: Path) -> Revision:
    """Return the revision in a file on the controller. Raises OperationError and OSError."""
    if opened := decrypt(path.read_text(encoding="utf-8", errors="replace"), list_vault_passwords()):
        return opened[0]
    raise OperationError(f"No vault password opens the secret store in {path}", revisions.PASSPHRASE_REMEDY)


def open_store(state: StoreState, tls_dir: str, passwords: Sequence[bytes], *, may_abandon: bool = False) -> StoreState:
    """Decrypt the newest known copy in place of the state's directory, and of tls_dir unless that is empty. Return the new state.

    With may_abandon, copies that no password opens are ignored. Raises OperationError and OSError.
    """
    copies = {unquote(path.name): read_text(str(path)) for path in COPIES.glob("*")}
    if (cached := Path(state.directory, FILE)).is_file():
        copies[str(cached)] = cached.read_text(encoding="utf-8", errors="replace")
    digests = {location: secret_store.compute_digest(content) for location, content in copies.items() if content}
    contents = {digest: copies[location] for location, digest in digests.items()}
    opened = {digest: found for digest, content in contents.items() if (found := decrypt(content, passwords))}
    lost = contents.keys() - opened.keys() if may_abandon else set()
    newest = revisions.select_newest_revision(
        state.cluster,
        {location: digest for location, digest in digests.items() if digest not in lost},
        {digest: revision for digest, (revision, _password) in opened.items()},
    )
    strong = next(filter(revisions.is_strong_passphrase, passwords), b"")
    revision, passphrase = opened.get(newest, (Revision(state.cluster), strong))
    link_private_directory(WORK)
    replace_files(FILES, revision.files)
    PASSPHRASE.write_bytes(passphrase)
    for directory, target in ((state.directory, FILES), (tls_dir, FILES / "tls")):
        if directory:
            _get_link(directory).unlink(missing_ok=True)
            _get_link(directory).symlink_to(target)
    return replace(
        state,
        content=contents.get(newest, ""),
        ancestors=revision.ancestors,
        abandoned=sorted({*revision.abandoned, *lost} - {*revision.ancestors}),
        is_local=revision.is_local,
        fingerprint=_compute_fingerprint(revision.files),
    )


def delete_decrypted_files() -> None:
    """Delete the private directory. Call this when ansible-playbook exits, so that nothing is left once it has returned."""
    if WORK.exists():
        shutil.rmtree(WORK.resolve(), ignore_errors=True)


def locate(directory: str) -> Path:
    """Return where this run finds the files of a secrets directory, or of the TLS directory in it.

    The encrypted copy of a store that is not open, such as another site's, is decrypted for reading. Raises OperationError and OSError.
    """
    path = Path(os.path.abspath(os.path.expanduser(directory)))
    root = path.parent if path.name == "tls" else path
    if directory and not os.path.lexists(_get_link(path)) and (root / FILE).is_file():
        files = read_store_file(root / FILE).files
        link_private_directory(WORK)
        with lock_store():
            if not os.path.lexists(_get_link(path)):
                replace_files(target := WORK / f"read-only-{len(os.listdir(WORK))}", files)
                _get_link(path).symlink_to(target / path.relative_to(root))
    return _get_link(path).resolve() if os.path.lexists(_get_link(path)) else path


def locate_tls_dir(provider: str, directory: str) -> str:
    """Return where this run finds tls_dir. The files of an external PKI are not in the store. Raises like locate."""
    return str(locate(directory)) if directory and provider == "internal" else os.path.expanduser(directory)


@contextlib.contextmanager
def lock_store() -> Iterator[None]:
    """Keep other workers from changing the files, and from reading a change before it has been saved. Calls can be nested."""
    if _is_locked.get() or not WORK.exists():
        yield
        return
    descriptor, token = os.open(WORK, os.O_RDONLY), _is_locked.set(True)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        _is_locked.reset(token)
        os.close(descriptor)


@contextlib.contextmanager
def change_secrets(directory: str | Path) -> Iterator[None]:
    """Save the changes that the block makes below a result of locate, or undo them and raise OperationError.

    A nested block is saved together with the outermost one.
    """
    private, path = WORK.resolve(), Path(directory).resolve()
    if _is_locked.get() or not path.is_relative_to(private):
        yield
        return
    root = private / path.relative_to(private).parts[0]
    with lock_store():
        before = read_files(root)
        try:
            yield
        finally:
            try:
                if read_files(root) != before:
                    state = read_state() if root.name == FILES.name else None
                    if not (state and state.is_deferred):
                        save_store(state)
            except BaseException:
                replace_files(root, before)
                raise


def save_store(state: StoreState | None) -> bool:
    """Store the files on the lock hosts, then update the controller's copy and delete the imported files.

    Returns whether there is a new revision or a deleted file. Raises OperationError and OSError.
    """
    is_offline = state is not None and not state.lock_hosts and (state.is_local or not state.content)
    if state is None or not (is_offline or run_state.has_run_lock_lease()):
        raise OperationError(
            "The secret store would have to change, but this run does not hold the cluster's lock",
            "Run site.yml first. A playbook of your own must begin by importing holdfast.persistence.secrets",
        )
    files = read_files(FILES)
    is_new = _compute_fingerprint(files) != state.fingerprint or state.is_local != is_offline
    if is_new:
        state = _encrypt_revision(state, files, is_offline)
        state.write()
    if (is_new or state.plain_files) and not is_offline:
        _wait_for_confirmations(state)
    update_controller_copy(state)
    for path in state.plain_files:
        Path(path).unlink(missing_ok=True)
    replace(state, plain_files=(), is_deferred=False).write()
    return is_new or bool(state.plain_files)


def require_passphrase() -> bytes:
    """Return the passphrase with which the open store is encrypted. Raises OperationError if a new store has none."""
    if passphrase := PASSPHRASE.read_bytes():
        return passphrase
    raise OperationError(
        f"The secret store needs a random passphrase of at least {revisions.MIN_PASSPHRASE_LENGTH} characters, but the run has"
        f" {'only weaker vault passwords' if list_vault_passwords() else 'no vault password'}",
        "Generate one with holdfast.persistence.secrets -e secrets_new_passphrase_file=FILE, then add --vault-password-file FILE;"
        " see docs/secrets.md",
    )


def update_controller_copy(state: StoreState) -> None:
    """Write the current revision to cluster_secrets_dir. Raises OSError."""
    path = os.path.join(state.directory, FILE)
    if state.content and read_text(path) != state.content:
        create_secrets_directory(state.directory)
        replace_file(path, state.content, mode=0o600)


def create_secrets_directory(directory: str) -> None:
    """Create a private directory that Git ignores."""
    os.makedirs(directory, mode=0o700, exist_ok=True)
    with contextlib.suppress(FileExistsError):
        if not os.path.exists(os.path.join(directory, ".gitignore")):
            create_file(os.path.join(directory, ".gitignore"), "*\n", mode=0o600)


def read_files(root: Path, pattern: str = "**/[!.]*") -> dict[str, bytes]:
    """Return the contents of the matching files by relative path."""
    return {str(path.relative_to(root)): path.read_bytes() for path in root.glob(pattern) if path.is_file()}


def write_files(root: Path, files: Mapping[str, bytes]) -> None:
    """Write files by relative path, with access only for their owner."""
    mask = os.umask(0o077)
    try:
        root.mkdir(parents=True, exist_ok=True)
        for name, content in files.items():
            (root / name).parent.mkdir(parents=True, exist_ok=True)
            (root / name).write_bytes(content)
    finally:
        os.umask(mask)


def replace_files(root: Path, files: Mapping[str, bytes]) -> None:
    """Like write_files, but delete all other files first."""
    if root.exists():
        shutil.rmtree(root)
    write_files(root, files)


def _encrypt_revision(state: StoreState, files: Mapping[str, bytes], is_local: bool) -> StoreState:
    if encrypted := [name for name, content in files.items() if b"BEGIN ENCRYPTED PRIVATE KEY" in content]:
        raise OperationError(
            f"{', '.join(sorted(encrypted))} cannot be imported without the passphrase of the CA keys",
            "Set HOLDFAST_CA_PASSPHRASE for this run. It is not needed afterward",
        )
    ancestors = (*state.ancestors, *filter(None, [state.digest]))
    text = Revision(state.cluster, files, ancestors, tuple(state.abandoned), is_local).to_json()
    content = VaultLib().encrypt(text, VaultSecret(require_passphrase())).decode()
    return replace(
        state, content=content, ancestors=ancestors, is_local=is_local, fingerprint=_compute_fingerprint(files)
    )


def _wait_for_confirmations(state: StoreState) -> None:
    """Wait for every host that holds the lock. A majority is enough, because any later run reads one of its hosts."""
    digest = state.digest

    def list_missing(hosts: Sequence[str]) -> list[str]:
        return [host for host in hosts if not is_confirmed(host, digest)]

    wait_until(lambda: not list_missing(run_state.list_leased_hosts()), SAVE_SECONDS, 0.05)
    if 2 * len(missing := list_missing(state.lock_hosts)) >= len(state.lock_hosts):
        raise OperationError(
            f"The secret store could not be saved on {', '.join(missing)}, so the new secrets were not used",
            f"Check the connection and the free space in {secret_store.DIRECTORY}, or list the hosts in cluster_hosts_down",
        )


def _compute_fingerprint(files: Mapping[str, bytes]) -> str:
    return hashlib.sha256(repr((PASSPHRASE.read_bytes(), sorted(files.items()))).encode()).hexdigest()


def _get_link(directory: str | Path) -> Path:
    return WORK / hashlib.sha256(os.fsencode(os.path.abspath(os.path.expanduser(directory)))).hexdigest()
