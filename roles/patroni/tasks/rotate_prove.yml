---
# SPDX-License-Identifier: Apache-2.0
# Replicas that lost their connection come back with the new password, or the primary misses them here.
- name: rotate_prove | Log in as the user that checks, and see that every replica streams
  holdfast.persistence.postgresql_replication_check:
    members: "{{ dict(groups['postgresql'] | zip(groups['postgresql'] | map('extract', cluster_addresses))) | dict2items(key_name='name', value_name='host')
      | map('combine', {'port': cluster_ports.postgresql}) }}"
    patroni_urls: "{{ cluster_patroni_urls }}"
    login_user: rewinder
    login_password: "{{ cluster_postgresql_rewind_password }}"
    ca_cert: "{{ __patroni_ca_file }}"
    client_cert: "{{ cluster_tls_dir }}/rewinder.pem"
  register: __patroni_proof
  until: __patroni_proof is succeeded
  # A replica's next attempt to connect comes after up to wal_retrieve_retry_interval (5 s).
  retries: 6
  delay: 5
  run_once: true
