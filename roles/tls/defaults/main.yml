---
# SPDX-License-Identifier: Apache-2.0
tls_provider: internal
tls_dir: "{{ cluster_secrets_dir }}/tls"
tls_keys_dir: ""
tls_clients: []
tls_revoked: []
tls_extra_names: []
tls_monitoring: "{{ 'monitoring' in group_names }}"
tls_days: 0
tls_client_days: 0
tls_renew_days: 30
tls_ca_days: 18250
tls_check_timeout: 30
