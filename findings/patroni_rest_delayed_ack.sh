#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Over TLS, Patroni's REST API takes about 40 ms longer to answer a client that delays its TCP acknowledgments, as Linux does by default.
# The server leaves Nagle's algorithm on, so a response waits until the preceding TLS records are acknowledged.
#
# Patroni 4.1.5 with Python's http.client on the loopback interface. The median time of GET /config on a new connection was:
#   59 ms by default, 9 ms with TCP_QUICKACK
#
# Exits with 0 only if the behavior is reproduced.
# shellcheck source=lib/patroni.sh
. "$(dirname "$0")/lib/patroni.sh"

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -days 1 \
  -keyout "$work/api.key" -out "$work/api.crt" 2> /dev/null
chmod a+r "$work"/api.*
start_patroni 4.1.5 'ttl: 30'
sed -i "s|^restapi: {|&certfile: $work/api.crt, keyfile: $work/api.key, |" config.yml
kill -HUP "$patroni"
await curl --silent --insecure --output /dev/null https://127.0.0.1:17510/config
venv/bin/python - << 'END'
import http.client, socket, ssl, statistics, time

context = ssl.create_default_context(cafile="api.crt")
context.check_hostname = False


def measure(acknowledges_at_once):
    start = time.perf_counter()
    connection = http.client.HTTPSConnection("127.0.0.1", 17510, context=context)
    connection.request("GET", "/config")
    if acknowledges_at_once:
        connection.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 1)
    assert b"loop_wait" in connection.getresponse().read()
    return 1000 * (time.perf_counter() - start)


default, quick = (statistics.median(measure(option) for _ in range(21)) for option in (False, True))
print(f"{default:.0f} ms by default, {quick:.0f} ms with TCP_QUICKACK")
raise SystemExit(default - quick < 30)
END
