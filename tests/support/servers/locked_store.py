# SPDX-License-Identifier: Apache-2.0
"""An S3 store as docs/backup.md wants it, with versions, object lock and two keys: moto, over HTTPS. object_stores.locked runs it.

`serve ADDRESS PORT CERTIFICATE KEY ACTIONS...`: the hosts' key may do these actions, the owner's key everything; both are printed as JSON.
`versions PLACE...`: print the bucket's versions, with the key of that place.
"""

from __future__ import annotations

import contextlib
import json
import sys
import threading
from typing import Any

import boto3
from botocore.config import Config
from moto import settings
from moto.server import DomainDispatcherApplication, create_backend_app
from werkzeug.serving import ThreadedWSGIServer

BUCKET = "locked"
REGION = "us-east-1"


class TlsServer(ThreadedWSGIServer):
    """Ends TLS before it closes a connection: pgBackRest takes a stream that breaks off for an error."""

    def shutdown_request(self, request: Any) -> None:
        with contextlib.suppress(OSError, ValueError):
            request.unwrap()
        super().shutdown_request(request)


def connect(service: str, endpoint: str, ca: str, key: str, secret: str) -> Any:
    """Connect to a service of the store."""
    return boto3.client(
        service,
        endpoint_url=endpoint,
        verify=ca,
        region_name=REGION,
        aws_access_key_id=key,
        aws_secret_access_key=secret,
        config=Config(s3={"addressing_style": "path"}),
    )


def build_policy(actions: list[str]) -> str:
    """Return the policy that allows these actions on everything."""
    statement = {"Effect": "Allow", "Action": actions, "Resource": "*"}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def serve(address: str, port: str, certificate: str, key: str, *actions: str) -> None:
    """Serve until somebody ends the process."""
    server = TlsServer(
        address, int(port), DomainDispatcherApplication(create_backend_app), ssl_context=(certificate, key)
    )
    thread = threading.Thread(target=server.serve_forever)
    thread.start()
    place = (f"https://{address}:{port}", certificate, "nobody", "nothing")
    people, bucket = connect("iam", *place), connect("s3", *place)
    keys = {}
    for name, allowed in (("hosts", list(actions)), ("owner", ["*"])):
        people.create_user(UserName=name)
        people.put_user_policy(UserName=name, PolicyName=name, PolicyDocument=build_policy(allowed))
        made = people.create_access_key(UserName=name)["AccessKey"]
        keys[name] = [made["AccessKeyId"], made["SecretAccessKey"]]
    bucket.create_bucket(Bucket=BUCKET, ObjectLockEnabledForBucket=True)
    lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 30}}}
    bucket.put_object_lock_configuration(Bucket=BUCKET, ObjectLockConfiguration=lock)
    # From here on the store looks at keys and policies.
    settings.INITIAL_NO_AUTH_ACTION_COUNT = 0
    print(json.dumps(keys), flush=True)
    thread.join()


def print_versions(*place: str) -> None:
    """Print key and version of every object, also of those that are hidden."""
    pages = connect("s3", *place).get_paginator("list_object_versions").paginate(Bucket=BUCKET)
    print(json.dumps([[found["Key"], found["VersionId"]] for page in pages for found in page.get("Versions", [])]))


if __name__ == "__main__":
    commands: dict[str, Any] = {"serve": serve, "versions": print_versions}
    commands[sys.argv[1]](*sys.argv[2:])
