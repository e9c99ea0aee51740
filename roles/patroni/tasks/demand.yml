---
# SPDX-License-Identifier: Apache-2.0
# Final step of an upgrade. Requiring credentials that another host does not present yet would block replication, dumps or the primary's failsafe
# requests, so they are enforced only after every host is ready.
- name: demand | Wait for the member to switch to per-user certificates
  community.postgresql.postgresql_query:
    login_unix_socket: /var/run/postgresql
    login_port: "{{ cluster_plan.ports.postgresql }}"
    login_user: postgres
    login_db: postgres
    connect_params: "{{ cluster_plan.patroni.connect_params }}"
    # Returns a row once Patroni has loaded the new configuration and, on a replica, replication no longer uses the server certificate.
    query: >-
      SELECT 1 AS ready WHERE current_setting('ssl_ca_file') = '{{ cluster_plan.tls_dir }}/both-ca.crt'
      AND (NOT pg_is_in_recovery() OR strpos(current_setting('primary_conninfo'), '{{ cluster_plan.patroni.certificate }}') = 0)
  register: __patroni_shows
  until: __patroni_shows.query_result | default([]) | length > 0
  retries: "{{ cluster_plan.timing.patroni.ttl }}"
  delay: 1
  when: "'postgresql' in group_names"

- name: demand | Check whether dumps use a dedicated certificate
  ansible.builtin.find:
    paths: /etc/holdfast
    patterns: backup.json
    contains: '.*/dumper[.]pem'
  register: __patroni_dumps
  when: "'backup' in group_names"

- name: demand | Record whether the host is ready for strict authentication
  ansible.builtin.set_fact:
    __patroni_ready: "{{ __patroni_dumps.matched | default(1) > 0 }}"

# Hosts that have failed or are excluded by --limit count as not ready.
- name: demand | Find hosts that are not ready for strict authentication
  ansible.builtin.set_fact:
    __patroni_unready: >-
      {{ (cluster_plan.groups.postgresql + cluster_plan.groups.backup) | unique
         | reject('in', ansible_play_hosts | map('extract', hostvars) | selectattr('__patroni_ready') | map(attribute='inventory_hostname')) }}
  run_once: true

- name: demand | Warn about hosts that are not ready
  ansible.builtin.debug:
    msg: >-
      WARNING: Per-user PostgreSQL certificates and the Patroni REST API password are not enforced yet, because {{ __patroni_unready | join(', ') }}
      may not be configured to use them. Run site.yml on all hosts, without --limit.
  run_once: true
  when: __patroni_unready | length > 0

- name: demand | Enforce per-user certificates and the Patroni REST API password
  when: "'postgresql' in group_names and __patroni_unready | length == 0"
  block:
    - name: demand | Recompute the settings with strict authentication enabled
      holdfast.persistence._resolve:
        variables: {__patroni_strict: true}
      register: __patroni_resolved

    - name: demand | Apply the configuration
      ansible.builtin.include_tasks: configure.yml
      vars:
        # The plan is shared by all roles, so it does not use this role's prefix.
        cluster_plan: "{{ __patroni_resolved.plans[inventory_hostname] }}" # noqa: var-naming[no-role-prefix]
