---
# SPDX-License-Identifier: Apache-2.0
# What a process can't read anew (its limits, its environment) needs a new one: that takes over while the old one serves its clients to their
# end, on one balancer after the other. A restart would close the listener until the longest query has ended.
- name: Service | Run PgBouncer; a new process takes over where one is needed, on one balancer after the other
  holdfast.persistence.unit:
    name: pgbouncer.service
    enabled: true
    restart_on:
      - /etc/systemd/system/pgbouncer.service.d/holdfast.conf
    restart_by: ["{{ __pgbouncer_library }}/pgbouncer-takeover"]
    reload_on:
      - /etc/pgbouncer/hba.conf
      - /etc/pgbouncer/pgbouncer.ini
      - /etc/pgbouncer/userlist.txt
      - "{{ cluster_tls_dir }}/pgbouncer.pem"
      - "{{ cluster_tls_dir }}/ca.crt"
      - "{{ cluster_tls_dir }}/both-ca.crt"
    pending: "{{ __pgbouncer_written.changed_paths }}"
  throttle: 1
