# SPDX-License-Identifier: Apache-2.0
"""Count the S3 requests with which rclone lists off-site copies. A dump has one object for each table."""

from __future__ import annotations

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from ansible_collections.holdfast.persistence.plugins.module_utils.backup.scheduling.context import BackupContext
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.storage import offsite

LABEL = "20261201T020000Z-full"
PATHS = [f"dump/{number}.dat" for number in range(100)]
OBJECT = (
    "<Contents><Key>lab/logical/{}/{}</Key><Size>1</Size><LastModified>2026-12-01T02:00:00Z</LastModified></Contents>"
)
LISTING = f"<ListBucketResult>{''.join(OBJECT.format(LABEL, path) for path in PATHS)}</ListBucketResult>"


def test_listing_sends_no_request_for_each_object(monkeypatch):
    # rclone cannot start with this variable set.
    monkeypatch.delenv("AWS_CA_BUNDLE", raising=False)
    requests = []

    class Bucket(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.end_headers()
            self.wfile.write(LISTING.encode())

        def do_HEAD(self):
            self.send_error(404)

        def log_request(self, *_arguments):
            requests.append(self.requestline)

    with ThreadingHTTPServer(("127.0.0.1", 0), Bucket) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        declared = {"name": "far", "type": "s3", "bucket": "backups", "key": "key", "key_secret": "secret"}
        declared |= {"endpoint": "http://127.0.0.1", "port": server.server_port}
        files = offsite.OffsiteTarget(BackupContext({"cluster": "lab"}), declared).list_files("logical")
        server.shutdown()
    assert files == {LABEL: dict.fromkeys(PATHS, 1)}
    assert len(requests) <= 2
