---
# SPDX-License-Identifier: Apache-2.0
# The end of an upgrade. A member that demands what another host does not show would lock out a replica, a dump, or the primary's questions
# in failsafe mode, so nobody demands anything before every host has told.
- name: demand | Wait until the member shows certificates of users
  community.postgresql.postgresql_query:
    login_unix_socket: "{{ __patroni_socket_dir }}"
    login_port: "{{ cluster_ports.postgresql }}"
    login_user: postgres
    login_db: postgres
    # A row where Patroni has read its new configuration, and a replica no longer comes with the server's own certificate.
    query: >-
      SELECT 1 AS ready WHERE current_setting('ssl_ca_file') = '{{ __patroni_both_ca_file }}'
      AND (NOT pg_is_in_recovery() OR strpos(current_setting('primary_conninfo'), '{{ __patroni_tls_file }}') = 0)
  register: __patroni_shows
  until: __patroni_shows.query_result | default([]) | length > 0
  retries: "{{ cluster_timings[patroni_timing].patroni.ttl }}"
  delay: 1
  when: "'postgresql' in group_names"

- name: demand | See whether dumps log in with a certificate of their own
  ansible.builtin.find:
    paths: /etc/holdfast
    patterns: backup.json
    contains: '.*/dumper[.]pem'
  register: __patroni_dumps
  when: "'backup' in group_names"

- name: demand | Show which hosts the others wait for
  ansible.builtin.debug:
    msg: >-
      WARNING: PostgreSQL and Patroni do not demand certificates of users and the password yet, as {{ __patroni_unready | join(', ') }} may not
      show them: run site.yml on all hosts, without --limit.
  run_once: true
  when: __patroni_unready | length > 0

- name: demand | Demand certificates of users, and the password of Patroni's REST API
  when: "'postgresql' in group_names and __patroni_unready | length == 0"
  vars:
    __patroni_demands: true
  block:
    - name: demand | Write Patroni's configuration
      holdfast.persistence.files:
        files: "{{ __patroni_wanted_files }}"
      register: __patroni_files

    - name: demand | Run Patroni with the configuration
      ansible.builtin.import_tasks: run.yml
