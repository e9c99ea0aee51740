# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Verify that the hosts' access key cannot destroy a version in an S3 bucket.

A store's answers are not enough: Garage 2.2.0 accepts lock requests and locks nothing. So the key attacks a test object.
"""

from __future__ import annotations

import base64
import hashlib
import os
from collections.abc import Callable, Mapping
from typing import Any

from ...errors import OperationError
from ...formatting import format_count
from ...pgbackrest.catalog import UNLISTABLE
from ..scheduling.context import BackupContext, JobResult
from ..scheduling.jobs import BackupJob
from . import offsite

TEST_OBJECT = "holdfast-lock-test"
_CONTENT = b"This object shows whether the hosts can destroy a stored version.\n"
_UNLOCKED = "Use a bucket with object lock and a default retention (docs/immutable_backups.md), or remove locked: true"
_POLICY = "Apply the policy in docs/immutable_backups.md to the access key, or remove locked: true"
_SERVER_ERROR, _NOT_IMPLEMENTED = 500, 501


def run_lock_job(context: BackupContext, _job: BackupJob) -> JobResult:
    """Verify each locked bucket that this host writes to. Raises OperationError after it has tried all of them."""
    buckets, errors = context.config.get("locked_buckets", ()), []
    for entry in buckets:
        try:
            verify_lock(entry, context.cluster)
        except OperationError as error:
            errors.append(f"{entry['name']}: {error}")
    if errors:
        raise OperationError("; ".join(errors))
    return JobResult(f"verified the lock of {format_count(len(buckets), 'destination')}", {})


def verify_lock(entry: Mapping[str, Any], cluster: str) -> None:
    """Raise OperationError unless versions are locked for entry["lock_days"]. Only the error for an outage has no remedy.

    entry is in the format of backup_offsite. is_repository is true in it if pgBackRest uses the bucket.
    """
    # Only hosts with a locked bucket have boto3, and the other jobs should not wait for it to load.
    try:
        import boto3  # noqa: PLC0415
        import botocore.config  # noqa: PLC0415
        import botocore.exceptions  # noqa: PLC0415
    except ImportError:
        raise OperationError("python3-boto3 is not installed", "Run site.yml without --tags") from None
    # Since 1.36, boto3 otherwise adds checksums that many other stores reject.
    os.environ["AWS_REQUEST_CHECKSUM_CALCULATION"] = "when_required"
    style = "path" if entry.get("uri_style", "path") == "path" else "virtual"
    config = botocore.config.Config(s3={"addressing_style": style}, connect_timeout=10, retries={"max_attempts": 1})
    has_key = entry.get("key_secret") and entry.get("key_type", "shared") == "shared"

    def request(method: str, **parameters: Any) -> dict[str, Any]:
        """Return the response, or nothing if the store rejects the request."""
        try:
            return dict(getattr(client, method)(Bucket=entry["bucket"], **parameters))
        except botocore.exceptions.ClientError as error:
            status = error.response["ResponseMetadata"]["HTTPStatusCode"]
            if method == "put_object" or (status >= _SERVER_ERROR and status != _NOT_IMPLEMENTED):
                raise
            return {}

    try:
        client = boto3.client(
            "s3",
            endpoint_url=offsite.build_endpoint_url(entry.get("endpoint"), entry.get("port")) or None,
            region_name=entry.get("region") or "us-east-1",
            aws_access_key_id=entry["key"] if has_key else None,
            aws_secret_access_key=entry["key_secret"] if has_key else None,
            verify=entry.get("ca_file") or None,
            config=config,
        )
        prefix = (entry.get("prefix") or cluster).strip("/")
        _attack_test_object(request, f"{prefix}/{TEST_OBJECT}".lstrip("/"))
        if prefix and entry.get("is_repository") and request("head_object", Key=prefix):
            raise OperationError("the store reports a directory as a file, which pgBackRest cannot list", UNLISTABLE)
        _check_default_retention(request, entry["lock_days"])
    except (botocore.exceptions.BotoCoreError, botocore.exceptions.ClientError) as error:
        errors, response = botocore.exceptions, getattr(error, "response", None) or {}
        is_down = isinstance(error, errors.ConnectionError | errors.HTTPClientError) and not isinstance(
            error, errors.SSLError
        )
        is_outage = is_down or response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0) >= _SERVER_ERROR
        remedy = "" if is_outage else "Check the bucket's name, the access key and ca_file"
        raise OperationError(f"the lock cannot be verified: {error}", remedy) from error


def _attack_test_object(request: Callable[..., dict[str, Any]], key: str) -> None:
    checksum = base64.b64encode(hashlib.md5(_CONTENT, usedforsecurity=False).digest()).decode()
    version = request("put_object", Key=key, Body=_CONTENT, ContentMD5=checksum).get("VersionId", "null")
    for bypass in ({}, {"BypassGovernanceRetention": True}):
        if request("delete_object", Key=key, VersionId=version, **bypass):
            raise OperationError("the access key has deleted a version that it had just written", _UNLOCKED)
    # A delete marker is never locked, so it stands for a file such as archive.info, which is still needed when its lock ends.
    marker = request("delete_object", Key=key).get("VersionId")
    if marker and request("delete_object", Key=key, VersionId=marker):
        raise OperationError("the access key can delete any version whose lock has ended", _POLICY)
    if not request("get_object", Key=key, VersionId=version):
        raise OperationError(
            "the access key cannot read a version of a deleted object, which a recovery needs", _POLICY
        )


def _check_default_retention(request: Callable[..., dict[str, Any]], needed: int) -> None:
    if not (lock := request("get_object_lock_configuration").get("ObjectLockConfiguration")):
        raise OperationError("the bucket has no object lock, or the access key cannot read its configuration", _POLICY)
    retention = lock.get("Rule", {}).get("DefaultRetention", {})
    if (days := retention.get("Days") or retention.get("Years", 0) * 365) < needed:
        raise OperationError(
            f"the bucket locks new versions for {format_count(days, 'day')}, but backups are needed for up to {needed} days",
            f"Set the bucket's default retention to at least {needed} days, or shorten the retention of the backups",
        )
    # Writing the same configuration back is harmless.
    if request("put_object_lock_configuration", ObjectLockConfiguration=lock):
        raise OperationError("the access key can change the bucket's lock configuration", _POLICY)
