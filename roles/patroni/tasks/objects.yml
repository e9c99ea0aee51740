---
# SPDX-License-Identifier: Apache-2.0
# The module changes nothing on a replica, which includes every member of a standby cluster.
- name: objects | Manage roles, databases, extensions, schemas and privileges
  holdfast.persistence.postgresql_objects:
    roles: >-
      {{ [] if __patroni_cluster.leader in ansible_play_hosts | difference([inventory_hostname])
         else lookup('holdfast.persistence._secret_value', cluster_plan.patroni.roles) }}
    require_primary: "{{ __patroni_cluster.leader not in ansible_play_hosts and not __patroni_cluster.standby }}"
    exempt_roles: "{{ [] if __options.confirm_retire | default('') == cluster_plan.name else cluster_plan.applications.retired_users }}"
    keep_settings: "{{ cluster_plan.patroni.setting_names }}"
    confirm_revoke: "{{ __options.confirm_revoke | default('') == cluster_plan.name }}"
    databases: "{{ [] if __patroni_cluster.leader in ansible_play_hosts | difference([inventory_hostname]) else cluster_plan.patroni.databases }}"
    sql_files: "{{ dict(cluster_plan.patroni.sql_files | zip(query('ansible.builtin.file', *cluster_plan.patroni.sql_files))) }}"
    scripts:
      - name: PgBouncer's authentication function
        databases: "{{ cluster_plan.patroni.auth_databases }}"
        sql: "{{ lookup('ansible.builtin.file', 'pgbouncer.sql') }}"
        state: "{{ lookup('ansible.builtin.file', 'pgbouncer-state.sql') }}"
      - name: the rewinder user's privileges
        databases: [postgres]
        sql: "{{ lookup('ansible.builtin.file', 'rewinder.sql') }}"
        state: "{{ lookup('ansible.builtin.file', 'pgbouncer-state.sql') }}"
      - name: the dumper user's privileges
        databases: "{{ cluster_plan.patroni.auth_databases if cluster_plan.backup.has_file_backups else [] }}"
        sql: "{{ lookup('ansible.builtin.file', 'dumper.sql') }}"
        state: "{{ lookup('ansible.builtin.file', 'pgbouncer-state.sql') }}"
      - name: the renew_pools function
        databases: "{{ cluster_plan.patroni.database_names if cluster_plan.groups.balancer else [] }}"
        sql: "{{ lookup('ansible.builtin.file', 'renew-pools.sql') }}"
        state: "{{ lookup('ansible.builtin.file', 'renew-pools-state.sql') }}"
      - name: the pg_stat_statements extension
        databases: "{{ ['postgres'] if cluster_plan.patroni.query_statistics else [] }}"
        sql: CREATE EXTENSION IF NOT EXISTS pg_stat_statements SCHEMA public; ALTER EXTENSION pg_stat_statements UPDATE
        state: SELECT extversion FROM pg_catalog.pg_extension WHERE extname = 'pg_stat_statements'
    preload_libraries: "{{ cluster_plan.patroni.dynamic.postgresql.parameters.shared_preload_libraries | default('', true) }}"
    reserved_names: "{{ cluster_plan.patroni.pool_aliases }}"
    login_port: "{{ cluster_plan.ports.postgresql }}"
  register: __patroni_objects

# The preceding tasks could succeed even if a server from another cluster were listening on the port.
- name: objects | Verify the identity of the server
  ansible.builtin.assert:
    that: >-
      __patroni_objects.server == {'cluster_name': cluster_plan.name, 'version': cluster_plan.platform.postgresql.version, 'ssl': 'on',
      'replica': __patroni_cluster.leader != inventory_hostname or __patroni_cluster.standby}
    fail_msg: >-
      PostgreSQL on {{ inventory_hostname }} reports {{ __patroni_objects.server }}. Expected cluster {{ cluster_plan.name }},
      version {{ cluster_plan.platform.postgresql.version }}, TLS enabled, and {{ __patroni_cluster.leader }} as the only leader.
      See `patronictl -c /etc/patroni/config.yml list`. If a failover occurred, rerun the playbook.
    quiet: true

- name: objects | Terminate the sessions of locked users and drop users marked as absent
  ansible.builtin.include_tasks: lock_users.yml
  when: (cluster_plan.patroni.locked_users + cluster_plan.patroni.absent_users) | length > 0
