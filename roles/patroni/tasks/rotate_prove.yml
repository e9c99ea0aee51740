---
# SPDX-License-Identifier: Apache-2.0
# Replicas that lost their connection come back with the new password, or the primary misses them here.
- name: rotate_prove | Log in as the user that checks, and see that every replica streams
  holdfast.persistence.postgresql_replication_check:
    members: "{{ cluster_plan.patroni.replication_check.members }}"
    patroni_urls: "{{ cluster_plan.patroni.urls }}"
    login_user: rewinder
    login_password: "{{ lookup('holdfast.persistence._reveal', cluster_plan.postgresql_rewind_password) }}"
    ca_cert: "{{ cluster_plan.ca_cert }}"
    client_cert: "{{ cluster_plan.tls_dir }}/rewinder.pem"
  # A replica's next attempt to connect comes after up to wal_retrieve_retry_interval (5 s).
  retries: 6
  delay: 5
  run_once: true
