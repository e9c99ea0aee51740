---
# SPDX-License-Identifier: Apache-2.0
# The end of an upgrade. A member that demands what another host does not show would lock out a replica, a dump, or the primary's questions
# in failsafe mode, so nobody demands anything before every host has told.
- name: demand | Wait until the member shows certificates of users
  community.postgresql.postgresql_query:
    login_unix_socket: /var/run/postgresql
    login_port: "{{ cluster_plan.ports.postgresql }}"
    login_user: postgres
    login_db: postgres
    # A row where Patroni has read its new configuration, and a replica no longer comes with the server's own certificate.
    query: >-
      SELECT 1 AS ready WHERE current_setting('ssl_ca_file') = '{{ cluster_plan.tls_dir }}/both-ca.crt'
      AND (NOT pg_is_in_recovery() OR strpos(current_setting('primary_conninfo'), '{{ cluster_plan.patroni.certificate }}') = 0)
  register: __patroni_shows
  until: __patroni_shows.query_result | default([]) | length > 0
  retries: "{{ cluster_plan.timing.patroni.ttl }}"
  delay: 1
  when: "'postgresql' in group_names"

- name: demand | See whether dumps log in with a certificate of their own
  ansible.builtin.find:
    paths: /etc/holdfast
    patterns: backup.json
    contains: '.*/dumper[.]pem'
  register: __patroni_dumps
  when: "'backup' in group_names"

- name: demand | Record whether the host is ready
  ansible.builtin.set_fact:
    __patroni_ready: "{{ __patroni_dumps.matched | default(1) > 0 }}"

# A host that has failed, or that --limit leaves out, is not ready.
- name: demand | Find the hosts that are not ready
  ansible.builtin.set_fact:
    __patroni_unready: >-
      {{ (cluster_plan.groups.postgresql + cluster_plan.groups.backup) | unique
         | reject('in', ansible_play_hosts | map('extract', hostvars) | selectattr('__patroni_ready') | map(attribute='inventory_hostname')) }}
  run_once: true

- name: demand | Show which hosts the others wait for
  ansible.builtin.debug:
    msg: >-
      WARNING: PostgreSQL and Patroni do not demand certificates of users and the password yet, as {{ __patroni_unready | join(', ') }} may not
      show them: run site.yml on all hosts, without --limit.
  run_once: true
  when: __patroni_unready | length > 0

- name: demand | Demand certificates of users, and the password of Patroni's REST API
  when: "'postgresql' in group_names and __patroni_unready | length == 0"
  block:
    - name: demand | Resolve the inventory with the stricter rules
      holdfast.persistence._resolve:
        variables: {__patroni_strict: true}
      register: __patroni_resolved

    - name: demand | Apply the configuration
      ansible.builtin.include_tasks: configure.yml
      vars:
        # The plan belongs to all roles, so it has no prefix of this one.
        cluster_plan: "{{ __patroni_resolved.plans[inventory_hostname] }}" # noqa: var-naming[no-role-prefix]
