#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# A reload of an unchanged configuration delays a new alert by a minute, even if the Alertmanager is a static target.
#
# Prometheus 2.53.3 forgets its Alertmanagers on a reload, and learns them again at the next update of service discovery, which comes
# every 5 s. It discards the notifications in between, and repeats them after --rules.alert.resend-delay, which defaults to a minute:
#   first notification: after 1 s for an alert that began before the reload, after 61 s for one that began just after it
#
# Requires python3. Exits with 0 if only the second alert is delayed by at least 55 s.
set -euo pipefail

root=$(cd "$(dirname "$0")/.." && pwd)
work=$(mktemp -d /var/tmp/finding-XXXXXX)
trap 'rm -rf "$work"' EXIT

program=$(XDG_CACHE_HOME=$work "$root/tools/fetch-servers" trixie prometheus)/run/prometheus
"$program" --version | grep -F 'version 2.53.3'
cd "$work"
python3 - "$program" << 'PYTHON'
import json, signal, subprocess, sys, threading, time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

received = {}


class Alertmanager(BaseHTTPRequestHandler):
    def do_POST(self):
        for alert in json.loads(self.rfile.read(int(self.headers["Content-Length"]))):
            received.setdefault(alert["labels"]["alertname"], time.time())
        self.send_response_only(200)
        self.end_headers()


receiver = HTTPServer(("127.0.0.1", 0), Alertmanager)
threading.Thread(target=receiver.serve_forever, daemon=True).start()
targets = [{"static_configs": [{"targets": [f"127.0.0.1:{receiver.server_port}"]}]}]
configuration = {"global": {"evaluation_interval": "1s"}, "rule_files": ["rules.yml"], "alerting": {"alertmanagers": targets}}
Path("prometheus.yml").write_text(json.dumps(configuration))

# The reload follows the third update of service discovery by about a second.
reload_time = time.time() + 16.5
begins = {"before": reload_time - 4, "after": reload_time + 0.5}
rules = [{"alert": name, "expr": f"vector(time()) > {begin}"} for name, begin in begins.items()]
Path("rules.yml").write_text(json.dumps({"groups": [{"name": "example", "rules": rules}]}))
server = subprocess.Popen([sys.argv[1], "--config.file=prometheus.yml", "--storage.tsdb.path=data",
                           "--web.listen-address=127.0.0.1:0", "--log.level=error"])
try:
    time.sleep(reload_time - time.time())
    server.send_signal(signal.SIGHUP)
    time.sleep(70)
finally:
    server.terminate()
    server.wait()
before, after = (received[name] - begin for name, begin in begins.items())
print(f"first notification: after {before:.0f} s for an alert that began before the reload, after {after:.0f} s for one that began just after it")
sys.exit(not (before < 5 and after >= 55))
PYTHON
