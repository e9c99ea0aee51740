---
# SPDX-License-Identifier: Apache-2.0
# A password rotation first writes only the files (__pgbouncer_start is false).
- name: Configure and start PgBouncer
  holdfast.persistence._service:
    files:
      - {path: "{{ __pgbouncer_library }}/pgbouncer-serve", src: pgbouncer-serve, mode: "0755"}
      - {path: "{{ __pgbouncer_library }}/pgbouncer-takeover", src: pgbouncer-takeover, mode: "0755"}
      - {path: /etc/pgbouncer/hba.conf, template: hba.conf.j2}
      - {path: /etc/pgbouncer/pgbouncer.ini, template: pgbouncer.ini.j2, group: "{{ cluster_plan.pgbouncer.user }}", mode: "0640"}
      - {path: /etc/pgbouncer/userlist.txt, template: userlist.txt.j2, group: "{{ cluster_plan.pgbouncer.user }}", mode: "0640", sensitive: true}
      - {path: /etc/systemd/system/pgbouncer.service.d/holdfast.conf, template: pgbouncer.service.conf.j2}
    programs: "{{ cluster_plan.pgbouncer.programs }}"
    units:
      - name: pgbouncer.service
        enabled: true
        # A new process takes over while the old one serves its clients. A restart would close the listener until the longest query ends.
        restart_on: [/etc/systemd/system/pgbouncer.service.d/holdfast.conf]
        restart_by: ["{{ __pgbouncer_library }}/pgbouncer-takeover"]
        reload_on:
          - /etc/pgbouncer/hba.conf
          - /etc/pgbouncer/pgbouncer.ini
          - /etc/pgbouncer/userlist.txt
          - "{{ cluster_plan.tls_dir }}/pgbouncer.pem"
          - "{{ cluster_plan.ca_cert }}"
          - "{{ cluster_plan.tls_dir }}/both-ca.crt"
        defer: [restart, reload]
        only_if: "{{ __pgbouncer_start | default(true) }}"
  register: __pgbouncer_configured

- name: Finish unless PgBouncer must be reloaded or restarted
  ansible.builtin.meta: end_role
  when: __pgbouncer_configured.deferred | length == 0

- name: Reload or gracefully restart PgBouncer on one host at a time
  holdfast.persistence._service:
    units: "{{ __pgbouncer_configured.deferred }}"
  throttle: 1
