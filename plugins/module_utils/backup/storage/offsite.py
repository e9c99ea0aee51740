# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Off-site copies of file-based backups, transferred to object storage or an SFTP server with rclone.

The files are uploaded and verified first, and the manifest last. A copy without a manifest is ignored, so an interrupted upload is never
listed and the next run resumes with the missing files.

Encrypted copies use authenticated encryption. Unencrypted copies include an HMAC of the manifest, which lists the checksums of all files.
The HMAC key is never uploaded.

A prefix belongs to the one cluster that its OWNER_FILE names. That file is not encrypted, so every cluster can read it.
"""

from __future__ import annotations

import base64
import datetime
import glob
import hashlib
import hmac
import json
import os
import pwd
import re
import secrets
import shutil
import tempfile
import urllib.parse
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from typing import Any

from ...errors import OperationError
from ...host.files.content import create_directories, replace_file, set_permissions
from ...host.progress.command import run_program
from ..scheduling.context import BackupContext, JobResult
from ..scheduling.jobs import BackupJob
from . import backup_catalog, clock, retention, store
from . import manifest as manifests

LIST_SECONDS = 300
HMAC_FILE = "manifest.hmac"
OWNER_FILE = "holdfast-owner.json"
# An engine's directory after encryption: one block of 16 bytes in base32hex (https://rclone.org/crypt/#name-encryption).
_ENCRYPTED_NAME = re.compile(r"[0-9a-v]{26}")
_OTHER_PREFIX = "Give each cluster its own prefix in backup_offsite"
_TAKE_OVER = "run holdfast-backup claim --take-over on the backup host"
# A token must outlast the longest upload. It exists only in the environment of one job's rclone processes.
SAS_LIFETIME = datetime.timedelta(days=30)
_BASE, _CRYPT, _SOURCE = "base", "store", "source"
_SCHEMES = ("http://", "https://")


class RcloneLocation:
    """A prefix in an object store, or a directory, that is accessed without encryption. Methods raise OperationError.

    declared has the keys of an entry of backup_offsite. Its type may also be `local`. With version_at, a bucket is read as it was then.
    """

    def __init__(self, context: BackupContext, declared: Mapping[str, Any]) -> None:
        self.name, self.is_local = declared["name"], declared["type"] == "local"
        self._declared, self._context = declared, context
        prefix = declared.get("prefix") or context.cluster
        bucket = {"s3": declared.get("bucket"), "azure": declared.get("container")}.get(declared["type"])
        self.location: str = (f"{bucket}/{prefix.strip('/')}" if bucket else prefix).rstrip("/")
        self.base = f"{_BASE}:{self.location}"
        self._environment = _build_rclone_environment(declared, self.base)

    def run_rclone(
        self,
        *arguments: str,
        seconds: float | None = None,
        given: str | None = None,
        source: RcloneLocation | None = None,
    ) -> str:
        """Run rclone with `given` as standard input and return its output. source is available as a second remote."""
        options = ["--retries=3", "--low-level-retries=3", "--contimeout=10s", "--timeout=60s"]
        if rate := str(self._declared.get("rate") or ""):
            # rclone reads a bare number as KiB, and accepts no B after another unit.
            options.append(f"--bwlimit={rate}{'B' * rate[-1].isdigit()}")
        other = source._environment if source else {}
        environment = {name.replace(_BASE.upper(), _SOURCE.upper()): value for name, value in other.items()}
        environment |= self._environment
        with tempfile.NamedTemporaryFile("w", prefix="holdfast-known-hosts-") as known_hosts:
            # rclone takes host keys only from a file, and accepts any key without one.
            known_hosts.write((source or self)._declared.get("known_hosts", ""))
            known_hosts.flush()
            os.fchmod(known_hosts.fileno(), 0o644)
            return run_program(
                ["rclone", *arguments, *options],
                user=self._context.user,
                environment={**environment, "RCLONE_SFTP_KNOWN_HOSTS_FILE": known_hosts.name},
                seconds=seconds,
                given=given,
                what=f"Off-site target {self.name}: rclone {arguments[0]}",
            )

    def list_directory(self, path: str, *options: str) -> list[dict[str, Any]]:
        """Return the output of `rclone lsjson` for a directory, which need not exist."""
        # On S3, the modification time and the MIME type would cost one request for each object.
        arguments = ["lsjson", "--no-modtime", "--no-mimetype", *options, path]
        try:
            return list(json.loads(self.run_rclone(*arguments, seconds=LIST_SECONDS)))
        except OperationError as error:
            # Object stores have no empty directories.
            if "directory not found" in str(error):
                return []
            raise

    def read_file(self, name: str) -> str:
        """Return the content of a file directly under the prefix, or an empty string if it does not exist."""
        exists = name in list_names_under_prefix(self)
        return self.run_rclone("cat", *_select_files(self.base, name), seconds=LIST_SECONDS) if exists else ""

    def write_file(self, name: str, content: str) -> None:
        """Create or replace a file directly under the prefix."""
        self._write_remote_file(f"{self.base}/{name}", content)

    def copy_from(self, source: RcloneLocation, *options: str) -> None:
        """Copy all files of another location."""
        # A locked bucket requires checksums, which rclone has only for the parts of an upload if the source has none.
        path = f"{_SOURCE}:{source.location}"
        self.run_rclone("copy", *options, "--s3-upload-cutoff=0", path, self.base, source=source)

    def _write_remote_file(self, path: str, content: str) -> None:
        # Below this size, rclone sends one request with the Content-MD5 header that a locked bucket requires. With --size, it omits that.
        cutoff = f"--streaming-upload-cutoff={len(content) + 1}B"
        self.run_rclone("rcat", cutoff, path, given=content, seconds=LIST_SECONDS)


class OffsiteTarget(RcloneLocation):
    """An off-site target.

    With crypt_password, file names and contents are encrypted on the client. With digest_key, manifests are authenticated with an HMAC.
    """

    def __init__(self, context: BackupContext, declared: Mapping[str, Any]) -> None:
        super().__init__(context, declared)
        self.encrypted = bool(declared.get("crypt_password"))
        self.digest_key = declared.get("digest_key") or ""

    def build_rclone_path(self, *parts: str) -> str:
        """Return the rclone path of a location in this target."""
        root = f"{_CRYPT}:" if self.encrypted else f"{self.base}/"
        return root + "/".join(parts)

    def list_files(self, engine: str) -> dict[str, dict[str, int]]:
        """Return the sizes of an engine's files, by label and path. Raises OperationError."""
        files: dict[str, dict[str, int]] = {}
        for entry in self.list_directory(self.build_rclone_path(engine), "--recursive", "--files-only"):
            label, _slash, path = entry["Path"].partition("/")
            sizes = files.setdefault(label, {})
            if path != HMAC_FILE:
                sizes[path] = entry["Size"]
        return files

    def list_backups(self, engine: str) -> list[store.StoredBackup]:
        """Return an engine's off-site copies that have a manifest. Raises OperationError."""
        listed = {label: sizes for label, sizes in self.list_files(engine).items() if manifests.FILE_NAME in sizes}
        if not listed:
            return []
        with tempfile.TemporaryDirectory(prefix="holdfast-offsite-") as directory:
            if self._context.user:
                set_permissions(directory, mode=0o700, uid=pwd.getpwnam(self._context.user).pw_uid)
            only_manifests = f"--include=/*/{manifests.FILE_NAME}"
            self.run_rclone("copy", only_manifests, self.build_rclone_path(engine), directory, seconds=LIST_SECONDS)
            return [
                _inspect_offsite_backup(
                    engine, label, self.build_rclone_path(engine, label), sizes, f"{directory}/{label}"
                )
                for label, sizes in sorted(listed.items())
                if manifests.is_backup_label(label)
            ]

    def parse_retention_rule(self, engine: str) -> retention.RetentionRule | None:
        """Return the retention rule for an engine, or None if all copies are kept. Raises OperationError."""
        entry = (self._declared.get("retention") or {}).get(engine)
        return retention.parse_rule(entry, f"backup_offsite {self.name}: retention of {engine}") if entry else None

    def upload_backup(self, engine: str, label: str, directory: str) -> None:
        """Upload a backup's files, verify them, and then upload its manifest. Raises OperationError."""
        destination = self.build_rclone_path(engine, label)
        without = f"--exclude=/{{{manifests.FILE_NAME},{HMAC_FILE}}}"
        # sync overwrites leftovers from an interrupted run or from another backup with the same label.
        # An SFTP server without a shell has no checksums, and rclone would then compare only the sizes.
        self.run_rclone("sync", without, *["--checksum"] * (self._declared["type"] != "sftp"), directory, destination)
        self.verify_copy(directory, destination, without)
        if self.digest_key:
            signature = _sign_manifest_file(self.digest_key, engine, directory)
            self._write_remote_file(f"{destination}/{HMAC_FILE}", signature)
        self.run_rclone("copy", "--ignore-times", *_select_files(directory, manifests.FILE_NAME), destination)

    def verify_copy(self, directory: str, destination: str, *options: str) -> None:
        """Compare a copy with the local backup. Raises OperationError if they differ."""
        if self._declared.get("verify") == "content" or self._declared["type"] == "sftp":
            self.run_rclone("check", *options, "--download", directory, destination)
        elif self.encrypted:
            self.run_rclone("cryptcheck", *options, directory, destination)
        else:
            self.run_rclone("check", *options, directory, destination)

    def remove_copy(self, engine: str, label: str) -> None:
        """Delete a copy, starting with its manifest so that a partial copy is never listed. Raises OperationError."""
        if not manifests.is_backup_label(label):
            raise ValueError(f"{label!r} is not a label")
        path = self.build_rclone_path(engine, label)
        self.run_rclone("delete", *_select_files(path, manifests.FILE_NAME))
        # `purge` deletes versions, so it fails on a locked bucket and erases the history of a versioned one.
        self.run_rclone("delete", path)
        if self._declared["type"] == "sftp":
            self.run_rclone("rmdirs", path)

    def upload_directory(self, name: str, directory: str) -> None:
        """Copy files that belong to no backup. Raises OperationError."""
        self.run_rclone("copy", directory, self.build_rclone_path(name))

    def download_directory(self, name: str, directory: str) -> None:
        """Fetch the files of upload_directory, if there are any. Raises OperationError."""
        if self.list_directory(self.build_rclone_path(name)):
            self.run_rclone("copy", self.build_rclone_path(name), directory)

    def remove_incomplete_copies(self, engine: str, keep: Collection[str]) -> None:
        """Delete the copies that have no manifest, except for those in keep. Raises OperationError."""
        for label, sizes in self.list_files(engine).items():
            if manifests.is_backup_label(label) and manifests.FILE_NAME not in sizes and label not in keep:
                self.remove_copy(engine, label)

    def download_backup(self, engine: str, label: str, backup_dir: str, *, trust: bool = False) -> str:
        """Download a copy, verify its checksums and return its local path. Raises OperationError.

        With trust, an unencrypted copy is accepted even if its HMAC is missing or invalid.
        """
        final = os.path.join(backup_dir, engine, label)
        if os.path.exists(final):
            raise OperationError(f"{final} already exists")
        partial = final + manifests.PARTIAL
        create_directories(partial, 0o750)
        self.run_rclone("copy", "--checksum", self.build_rclone_path(engine, label), partial)
        signature = _read_and_delete_file(os.path.join(partial, HMAC_FILE))
        backup = store.inspect_backup_directory(partial, engine, label, deep=True)
        if backup.problems:
            shutil.rmtree(partial)
            raise OperationError(f"Backup {label} in {self.name} is damaged: {'; '.join(backup.problems)}")
        if (
            self.digest_key
            and not trust
            and not hmac.compare_digest(signature, _sign_manifest_file(self.digest_key, engine, partial).encode())
        ):
            shutil.rmtree(partial)
            raise OperationError(
                f"Backup {label} in {self.name} has {'an invalid' if signature else 'no'} {HMAC_FILE}. Either it was modified, or it was "
                f"uploaded without the current offsite_{self.name} secret",
                "Fetch another copy, or use --trust if you are sure that this one is authentic",
            )
        return store.commit_backup_directory(partial)


def convert_repository(entry: Mapping[str, Any]) -> dict[str, Any]:
    """Return an entry of pgbackrest_repositories in the format of RcloneLocation."""
    kind = "local" if entry["type"] in ("host", "disk") else entry["type"]
    return {"uri_style": "host", **entry, "type": kind, "prefix": entry["path"]}


def _select_files(directory: str, name: str) -> tuple[str, str]:
    """Return the arguments that select a file. Its own path would be taken for a directory; see _build_s3_settings."""
    return "--include=/" + re.sub(r"([^\w.-])", r"\\\1", name), directory


def list_names_under_prefix(target: RcloneLocation) -> list[str]:
    """Return the names directly under a target's prefix, without decrypting them. Raises OperationError."""
    return [entry["Name"] for entry in target.list_directory(target.base)]


def verify_target_secret(target: OffsiteTarget) -> None:
    """Raise OperationError unless a target's secret decrypts its copies, or authenticates one of them. An empty target passes."""
    remedy = "Import its secret with secrets.yml, or start over with a new prefix"
    if target.encrypted:
        # rclone skips the names that it cannot decrypt, so with a wrong passphrase the target appears to be empty.
        is_used = any(map(_ENCRYPTED_NAME.fullmatch, list_names_under_prefix(target)))
        if is_used and not any(
            entry["Name"] in (*manifests.ENGINES, store.NAMES)
            for entry in target.list_directory(target.build_rclone_path())
        ):
            raise OperationError(f"The copies in {target.name} were encrypted with a different passphrase", remedy)
        return
    engines = [engine for engine in list_names_under_prefix(target) if engine in manifests.ENGINES]
    listed = (
        (engine, entry["Path"])
        for engine in engines
        for entry in target.list_directory(target.build_rclone_path(engine), "-R")
    )
    signed = sorted((os.path.dirname(path), engine) for engine, path in listed if path.endswith(f"/{HMAC_FILE}"))
    # The newest copy may be incomplete or modified.
    for label, engine in signed[:-4:-1]:
        with suppress(OperationError):
            text, digest = (
                target.run_rclone(
                    "cat", *_select_files(target.build_rclone_path(engine, label), name), seconds=LIST_SECONDS
                )
                for name in (manifests.FILE_NAME, HMAC_FILE)
            )
            if digest == _compute_manifest_hmac(target.digest_key, engine, text.encode()):
                return
    if signed:
        raise OperationError(f"The copies in {target.name} were signed with a different secret", remedy)


def require_target_ownership(
    context: BackupContext, target: OffsiteTarget, *, take_over: bool = False
) -> dict[str, Any]:
    """Return a target's owner record, or {} if it has none. Raises OperationError if another cluster uses the target.

    A copy of the inventory has the same name and secrets, so the owner must also share an address with this cluster, or have been
    recorded by this host. Replacing some hosts, or renumbering all of them, therefore keeps the ownership.
    take_over states that the owner's heartbeats have stopped. A recorded owner must have written them to a repository of this cluster.
    """
    location = target.location
    if not (text := target.read_file(OWNER_FILE)):
        # Release 0.3 wrote no such file. The cluster that uploaded the copies has at least one of the originals.
        copies = [copy for engine in manifests.ENGINES for copy in target.list_backups(engine) if copy.manifest]
        names = {copy.manifest.cluster for copy in copies if copy.manifest}
        if names and context.cluster not in names:
            raise OperationError(f"{location} contains copies of cluster {', '.join(sorted(names))}", _OTHER_PREFIX)
        originals = (
            copy.sha256 for engine in manifests.ENGINES for copy in store.list_backups(context.backup_dir, engine)
        )
        if copies and not take_over and {copy.sha256 for copy in copies}.isdisjoint(originals):
            raise OperationError(
                f"{location} contains backups of a cluster named {context.cluster}, none of which is on this host",
                f"{_OTHER_PREFIX}. If no other cluster uses it, {_TAKE_OVER}",
            )
        return {}
    remedy = f"{_OTHER_PREFIX}. If that cluster no longer exists, delete {location}/{OWNER_FILE} and {_TAKE_OVER}"
    try:
        owner = json.loads(text)
        shares_host = owner["host_id"] in _list_host_ids(context) or set(owner["addresses"]) & set(context.addresses)
        is_gone = take_over and set(owner["repositories"]) & set(context.repository_locations)
        if not (owner["cluster"] == context.cluster and (shares_host or is_gone)):
            addresses = ", ".join(owner["addresses"])
            raise OperationError(f"{location} is used by another cluster, {owner['cluster']} at {addresses}", remedy)
    except (ValueError, LookupError, TypeError) as error:
        raise OperationError(f"{location}/{OWNER_FILE} does not name a cluster", remedy) from error
    return dict(owner)


def claim_target_ownership(context: BackupContext, target: OffsiteTarget, *, take_over: bool = False) -> bool:
    """Record this cluster as a target's owner, which must precede every write. Returns whether the record changed.

    Raises OperationError as require_target_ownership does, or if the passphrase does not decrypt the copies.
    """
    if target.encrypted:
        verify_target_secret(target)
    recorded = require_target_ownership(context, target, take_over=take_over)
    if not _list_host_ids(context):
        create_directories(context.state_dir)
        replace_file(os.path.join(context.state_dir, f"host-id-{secrets.token_hex(8)}"), "", mode=0o644)
    owner = {"cluster": context.cluster, "addresses": context.addresses, "host_id": _list_host_ids(context)[0]}
    owner["repositories"] = context.repository_locations
    if owner != recorded:
        target.write_file(OWNER_FILE, json.dumps(owner))
    return owner != recorded


def _list_host_ids(context: BackupContext) -> list[str]:
    # The ID is a file name, so that root need not open a file that the backup user controls.
    return sorted(glob.glob("host-id-*", root_dir=context.state_dir))


def _compute_manifest_hmac(key: str, engine: str, manifest: bytes) -> str:
    """Return HMAC-SHA256 (RFC 2104) of a backup's engine and manifest, in hexadecimal."""
    return hmac.new(key.encode(), f"{engine}\n".encode() + manifest, hashlib.sha256).hexdigest()


def _sign_manifest_file(key: str, engine: str, directory: str) -> str:
    with open(os.path.join(directory, manifests.FILE_NAME), "rb") as file:
        return _compute_manifest_hmac(key, engine, file.read())


def _read_and_delete_file(path: str) -> bytes:
    """Delete a file and return its first 1024 bytes, or b"" if it does not exist."""
    if not os.path.isfile(path):
        return b""
    with open(path, "rb") as file:
        os.unlink(path)
        return file.read(1024)


def _build_rclone_environment(declared: Mapping[str, Any], base: str) -> dict[str, str]:
    """Return the rclone environment variables for a target. base is the root path of its copies."""
    builders = {"s3": _build_s3_settings, "azure": _build_azure_settings, "sftp": _build_sftp_settings}
    values = builders[declared["type"]](declared) if declared["type"] in builders else {"type": "local"}
    variables = {f"RCLONE_CONFIG_{_BASE.upper()}_{key.upper()}": str(value) for key, value in values.items() if value}
    # rclone 1.60 cannot use S3 if the environment has a CA bundle for Amazon's tools.
    variables |= {"RCLONE_CONFIG": "/dev/null", "AWS_CA_BUNDLE": ""}
    if declared.get("ca_file"):
        variables["RCLONE_CA_CERT"] = declared["ca_file"]
    if declared.get("crypt_password"):
        crypt = {
            "type": "crypt",
            "remote": base,
            "password": _obscure_password(declared["crypt_password"]),
            "filename_encryption": "standard",
        }
        variables.update({f"RCLONE_CONFIG_{_CRYPT.upper()}_{key.upper()}": value for key, value in crypt.items()})
    return variables


def _build_s3_settings(declared: Mapping[str, Any]) -> dict[str, Any]:
    return {
        "type": "s3",
        "provider": declared.get("provider", "Other"),
        "access_key_id": declared.get("key"),
        "secret_access_key": declared.get("key_secret"),
        "region": declared.get("region"),
        "endpoint": build_endpoint_url(declared.get("endpoint"), declared.get("port")),
        "force_path_style": "true" if declared.get("uri_style", "path") == "path" else "false",
        "no_check_bucket": "true",
        # On a versioned bucket, SeaweedFS 4.18 answers HEAD for a directory, which rclone then takes for an empty file.
        "no_head_object": "true",
        "version_at": declared.get("version_at"),
        "env_auth": "" if declared.get("key") else "true",
    }


def _build_sftp_settings(declared: Mapping[str, Any]) -> dict[str, Any]:
    return {
        "type": "sftp",
        "host": declared["endpoint"],
        "port": declared.get("port"),
        "user": declared["user"],
        "key_pem": declared["private_key"].strip().replace("\n", "\\n"),
        # Many servers offer no shell, and rclone would look for one in every run.
        "shell_type": "none",
        "disable_hashcheck": "true",
    }


def _build_azure_settings(declared: Mapping[str, Any]) -> dict[str, Any]:
    endpoint = build_endpoint_url(declared.get("endpoint"), declared.get("port"))
    if declared.get("key_type") == "sas":
        root = endpoint or "https://blob.core.windows.net"
        is_path, account = declared.get("uri_style") == "path", declared["account"]
        url = f"{root}/{account}" if is_path else root.replace("://", f"://{account}.")
        return {"type": "azureblob", "sas_url": f"{url}/{declared['container']}?{declared['key'].lstrip('?')}"}
    if endpoint and declared.get("uri_style", "host") == "path":
        # rclone prepends the account to the host name unless it is given a full SAS URL.
        query = generate_sas_token(declared["account"], declared["key"], clock.get_utc_time() + SAS_LIFETIME)
        return {"type": "azureblob", "sas_url": f"{endpoint}/{declared['account']}?{query}"}
    return {
        "type": "azureblob",
        "account": declared["account"],
        "key": declared.get("key"),
        "endpoint": endpoint.removeprefix("https://"),
        "env_auth": "" if declared.get("key") else "true",
    }


def generate_sas_token(account: str, key: str, end: datetime.datetime) -> str:
    """Return a blob-only account SAS token that expires at `end`, as a query string."""
    fields = {
        "sp": "rwdlac",
        "ss": "b",
        "srt": "sco",
        "st": "",
        "se": end.strftime("%Y-%m-%dT%H:%M:%SZ"),
        "sip": "",
        "spr": "https",
        "sv": "2019-12-12",
    }
    text = "\n".join([account, *fields.values(), ""])
    digest = hmac.new(base64.b64decode(key), text.encode(), hashlib.sha256).digest()
    given = {name: value for name, value in fields.items() if value}
    return urllib.parse.urlencode({**given, "sig": base64.b64encode(digest).decode()})


def build_endpoint_url(endpoint: str | None, port: int | None) -> str:
    """Return the URL of an object store, or an empty string for the provider's default."""
    if not endpoint:
        return ""
    url = endpoint if endpoint.startswith(_SCHEMES) else f"https://{endpoint}"
    return f"{url}:{port}" if port else url


def _obscure_password(password: str) -> str:
    """Encode a password in the obscured form that rclone requires. This provides no security."""
    return run_program(["rclone", "obscure", "-"], given=password, what="rclone obscure").strip()


def _inspect_offsite_backup(
    engine: str, label: str, location: str, sizes: Mapping[str, int], directory: str
) -> store.StoredBackup:
    try:
        with open(os.path.join(directory, manifests.FILE_NAME), encoding="utf-8") as file:
            text = file.read()
        manifest = manifests.parse_manifest(text, label)
    except (OSError, UnicodeDecodeError, OperationError) as error:
        return store.StoredBackup(engine, label, location, None, "", (f"{manifests.FILE_NAME}: {error}",))
    sha256 = hashlib.sha256(text.encode()).hexdigest()
    return store.StoredBackup(
        engine, label, location, manifest, sha256, tuple(manifests.find_file_problems(manifest, sizes))
    )


def load_targets(context: BackupContext, wanted: Iterable[str] = ()) -> list[OffsiteTarget]:
    """Return the named off-site targets, or all of them by default. Raises OperationError for an unknown name."""
    declared = {item["name"]: item for item in context.config.get("offsite") or []}
    names = list(wanted) or list(declared)
    unknown = [name for name in names if name not in declared]
    if unknown:
        raise OperationError(
            f"Unknown off-site target {unknown[0]}. Configured targets: {', '.join(declared) or 'none'}"
        )
    return [OffsiteTarget(context, declared[name]) for name in names]


def fetch_newest_backup(context: BackupContext, engine: str) -> tuple[store.StoredBackup | None, bool, list[str]]:
    """Return an engine's newest intact backup, whether it had to be downloaded, and the errors for any skipped copies."""
    copies: list[tuple[str, OffsiteTarget | None]] = [
        (label, None) for label in store.list_backup_labels(context.backup_dir, engine)
    ]
    problems = []
    for target in load_targets(context):
        try:
            listed = target.list_backups(engine)
            copies += [
                (one.label, target) for one in listed if not one.manifest or one.manifest.cluster == context.cluster
            ]
        except OperationError as error:
            problems.append(str(error))
    for label, source in sorted(copies, key=lambda copy: copy[0], reverse=True):
        try:
            if source:
                source.download_backup(engine, label, context.backup_dir)
            backup = store.inspect_backup(context.backup_dir, engine, label, deep=not source)
            if not backup.problems:
                return backup, bool(source), problems
            problems.append(f"{backup.path}: {'; '.join(backup.problems)}")
        except OperationError as error:
            problems.append(str(error))
    return None, False, problems


def run_upload_job(context: BackupContext, job: BackupJob) -> JobResult:
    """Upload the valid backups that each target is missing and would retain. Raises OperationError only after trying all targets."""
    engines = job.options.get("engines") or list(manifests.ENGINES)
    done: dict[str, list[str]] = {}
    size, errors = 0, []
    for target in load_targets(context, job.options.get("targets") or []):
        try:
            claim_target_ownership(context, target)
            if os.path.exists(os.path.join(context.backup_dir, store.NAMES, store.NAMES_FILE)):
                target.upload_directory(store.NAMES, os.path.join(context.backup_dir, store.NAMES))
        except OperationError as error:
            errors.append(str(error))
            continue
        for engine in engines:
            try:
                labels, uploaded_bytes = _upload_missing_backups(context, target, engine)
            except OperationError as error:
                errors.append(str(error))
                continue
            done.setdefault(engine, []).extend(f"{target.name}/{label}" for label in labels)
            size += uploaded_bytes
    if errors:
        raise OperationError("; ".join(errors))
    return JobResult(f"{sum(map(len, done.values()))} backup(s) uploaded", done, size)


def _upload_missing_backups(context: BackupContext, target: OffsiteTarget, engine: str) -> tuple[list[str], int]:
    labels, size = [], 0
    for label in _select_backups_to_upload(context, target, engine):
        # Verify the checksums first so that a corrupt backup never replaces a valid copy.
        deep = store.inspect_backup(context.backup_dir, engine, label, deep=True)
        if deep.problems or deep.manifest is None:
            raise OperationError(f"{deep.path} is damaged and was not uploaded: {'; '.join(deep.problems)}")
        target.upload_backup(engine, label, deep.path)
        labels.append(label)
        size += deep.manifest.bytes
    return labels, size


def _select_backups_to_upload(context: BackupContext, target: OffsiteTarget, engine: str) -> list[str]:
    """Return the labels of the valid backups that the target is missing, and that its retention rule would not delete immediately."""
    uploaded = {backup.label for backup in target.list_backups(engine) if not backup.problems}
    entries = [
        backup_catalog.build_manifest_entry(backup.manifest, target.name, backup.path, sha256=backup.sha256)
        for backup in store.list_backups(context.backup_dir, engine)
        if backup.manifest and (backup.label in uploaded or not backup.problems)
    ]
    rule = target.parse_retention_rule(engine)
    expired = retention.find_expired_backups(entries, rule, clock.get_utc_time().timestamp()) if rule else {}
    return [entry.label for entry in entries if entry.label not in uploaded and entry.label not in expired]
