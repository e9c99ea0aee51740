---
# SPDX-License-Identifier: Apache-2.0
# Connections count toward this limit even before they present a certificate.
__haproxy_statistics_connections: 100
