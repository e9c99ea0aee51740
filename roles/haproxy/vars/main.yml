---
# SPDX-License-Identifier: Apache-2.0
# A connection counts before it has presented a certificate.
__haproxy_statistics_connections: 100
