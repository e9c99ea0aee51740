---
# SPDX-License-Identifier: Apache-2.0
- name: pgbouncer_user | See who owns PgBouncer's key
  ansible.builtin.stat:
    path: "{{ cluster_tls_dir }}/pgbouncer.pem"
    get_checksum: false
    get_mime: false
  register: __cluster_pgbouncer_key
  when: "'balancer' in group_names and cluster_pgbouncer_user == 'auto'"
