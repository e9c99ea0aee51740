#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# A Patroni reload that changes a TLS option of the REST API resets a client's connection; a reload that changes a tag does not.
#
# Patroni 4.0.7 closes the listening socket and opens a new one. A client sending back-to-back requests receives
# "[Errno 104] Connection reset by peer", so health checks and configuration changes must be retried after a certificate renewal.
#
# Exits with 0 only if the behavior is reproduced.
set -euo pipefail

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
python3 -m venv venv
venv/bin/pip install --quiet --disable-pip-version-check 'patroni[raft,psycopg3]==4.0.7' 'psycopg[binary]==3.2.9'
venv/bin/patroni --version
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=localhost -keyout key -out certificate 2> /dev/null

venv/bin/python - << 'END'
import collections, http.client, json, pathlib, signal, ssl, subprocess, sys, time

context = ssl.create_default_context(cafile="certificate")

def configure(tag, password):
    pathlib.Path("config.yml").write_text(json.dumps({
        "scope": "finding", "name": "one", "tags": {"note": tag},
        "raft": {"self_addr": "127.0.0.1:17521", "data_dir": "raft"},
        "restapi": {"listen": "127.0.0.1:17520", "certfile": "certificate", "keyfile": "key", "keyfile_password": password},
        "postgresql": {"listen": "127.0.0.1:17522", "data_dir": "data", "authentication": {"replication": {"username": "none"}}},
    }))

def errors(seconds):
    found, end = collections.Counter(), time.monotonic() + seconds
    while time.monotonic() < end:
        try:
            connection = http.client.HTTPSConnection("localhost", 17520, context=context, timeout=30)
            connection.request("GET", "/liveness")
            connection.getresponse().read()
        except OSError as error:
            found[type(error).__name__] += 1
        time.sleep(0.1)
    return dict(found)

configure("a", "a")
patroni, seen = subprocess.Popen(["venv/bin/patroni", "config.yml"], stderr=subprocess.DEVNULL), {}
try:
    assert any(not errors(1) for _attempt in range(120)), "Patroni did not start"
    for change, password in (("tag", "a"), ("TLS option", "b")):
        configure("b", password)
        patroni.send_signal(signal.SIGHUP)
        # The signal takes effect in the next loop, which lasts 10 s.
        seen[change] = errors(25)
finally:
    patroni.terminate()
    patroni.wait()
print(seen)
sys.exit(bool(seen["tag"]) or "ConnectionResetError" not in seen["TLS option"])
END
