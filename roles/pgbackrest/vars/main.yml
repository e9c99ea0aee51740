---
# SPDX-License-Identifier: Apache-2.0
__pgbackrest_config_file: /etc/pgbackrest.conf
__pgbackrest_tls_file: "{{ cluster_tls_dir }}/pgbackrest.pem"
__pgbackrest_ca_file: "{{ cluster_tls_dir }}/ca.crt"
__pgbackrest_data_dir: "{{ patroni_data_dir | default('/var/lib/postgresql/' ~ cluster_platform.postgresql.version ~ '/' ~ cluster_name) }}"

# Repositories with number, host and path.
__pgbackrest_numbered: >-
  {%- set found = [] -%}
  {%- for repository in pgbackrest_repositories -%}
  {%- set _ = found.append({'host': (groups['backup'] | default(['']) | first) if repository.type == 'host' else ''}
        | combine({'path': '/var/lib/pgbackrest' if repository.type in ['host', 'disk'] else '/' ~ cluster_name},
                  repository, {'number': loop.index})) -%}
  {%- endfor -%}
  {{ found }}
# Those that this host reaches without another host's help.
__pgbackrest_direct: "{{ __pgbackrest_numbered | selectattr('type', 'in', ['s3', 'azure'] + (['disk'] if 'postgresql' in group_names else []))
  | rejectattr('host') + (__pgbackrest_numbered | selectattr('host', 'equalto', inventory_hostname)) }}"
# Those whose backups are made on this host: a backup host takes the object stores, too.
__pgbackrest_backup_hosts: "{{ __pgbackrest_numbered | map(attribute='host') | select | unique }}"
__pgbackrest_own: "{{ (__pgbackrest_direct if 'postgresql' not in group_names or __pgbackrest_backup_hosts | length == 0
  else __pgbackrest_direct | selectattr('type', 'equalto', 'disk') + __pgbackrest_direct | selectattr('host')) | map(attribute='number') | sort }}"
__pgbackrest_folders: "{{ __pgbackrest_direct | selectattr('type', 'in', ['host', 'disk']) | map(attribute='path') | unique }}"
# The servers a backup is copied from, this one first.
__pgbackrest_members: "{{ ([inventory_hostname] + cluster_groups.postgresql | reject('equalto', inventory_hostname) | list) if 'postgresql' in group_names
  else cluster_groups.postgresql }}"
__pgbackrest_sources: "{{ __pgbackrest_members if __pgbackrest_own | length > 0 else __pgbackrest_members[:1] }}"
__pgbackrest_peers: "{{ (cluster_groups.postgresql + cluster_groups.backup) | unique | difference([inventory_hostname]) | sort }}"
__pgbackrest_standby: "{{ {'prefer': 'prefer' if cluster_platform.pgbackrest.prefer_standby else 'n', 'always': 'y', 'never': 'n'}[pgbackrest_backup_standby]
  if __pgbackrest_sources | length > 1 else 'n' }}"

__pgbackrest_files: "{{ __pgbackrest_common_files + __pgbackrest_folder_files }}"
__pgbackrest_common_files:
  - path: "{{ __pgbackrest_config_file }}"
    content: "{{ lookup('ansible.builtin.template', 'pgbackrest.conf.j2') }}"
    group: postgres
    mode: "0640"
    sensitive: true
  - path: /etc/systemd/system/pgbackrest-server.service
    content: "{{ lookup('ansible.builtin.template', 'pgbackrest-server.service.j2') }}"
  - path: /etc/systemd/system/pgbackrest-server.service.d/sandbox.conf
    content: "{{ lookup('ansible.builtin.template', 'pgbackrest-server.sandbox.conf.j2') }}"
  - path: /var/log/pgbackrest
    owner: postgres
    mode: "0750"
  - path: "{{ pgbackrest_spool_dir }}"
    owner: postgres
    mode: "0750"
__pgbackrest_folder_files: >-
  {%- set found = [] -%}
  {%- for path in __pgbackrest_folders -%}
  {%- set _ = found.append({'path': path, 'owner': 'postgres', 'mode': '0750'}) -%}
  {%- endfor -%}
  {{ found }}
__pgbackrest_own_programs:
  # Patroni calls it by this path (create_replica_methods).
  - name: pgbackrest-replica
    state: "{{ 'present' if 'postgresql' in group_names and cluster_archiving else 'absent' }}"
    command: /usr/local/lib/holdfast/pgbackrest-replica
    user: postgres
    settings:
      wal_dir: "{{ cluster_wal_dir }}"

__pgbackrest_removed:
  - "{{ __pgbackrest_config_file }}"
  - /etc/systemd/system/pgbackrest-server.service
  - /etc/systemd/system/pgbackrest-server.service.d/sandbox.conf
  - "{{ pgbackrest_spool_dir }}"

# Whether an update looks for newer packages, or only for a server that runs an old program.
__pgbackrest_upgrades: "{{ __options.update_packages }}"
# What an update looks at. PostgreSQL of a backup host serves drills only; where it serves the cluster the role patroni updates it.
__pgbackrest_programs:
  - name: pgbackrest-server.service
    packages: >-
      {{ cluster_platform.packages.pgbackrest
         + ([] if 'postgresql' in group_names
            else ['backup', 'backup_postgresql', 'backup_valkey', 'offsite'] | map('extract', cluster_platform.packages) | flatten) }}
