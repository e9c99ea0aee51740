---
# SPDX-License-Identifier: Apache-2.0
__backup_state_dir: /var/lib/holdfast/backup-jobs
__backup_hosts: "{{ groups['backup'] | default([]) }}"
# The host that keeps files; and those on which jobs run at all.
__backup_keeps: "{{ inventory_hostname == (__backup_hosts | first | default('')) }}"
__backup_here: "{{ 'backup' in group_names or (__backup_hosts | length == 0 and cluster_archiving and 'postgresql' in group_names) }}"
__backup_has_postgresql: "{{ groups['postgresql'] | default([]) | length > 0 }}"
__backup_has_valkey: "{{ groups['valkey'] | default([]) | length > 0 }}"
__backup_kinds: "{{ (['pgbackrest'] if cluster_archiving and __backup_has_postgresql else [])
  + (['metrics'] if backup_metrics_file else [])
  + ((['logical', 'events'] if __backup_has_postgresql else []) + (['valkey'] if __backup_has_valkey else []) + ['prune', 'upload', 'drill']
     if __backup_keeps else []) }}"

# Without a backup host every PostgreSQL host has the timers, and who is the primary then does the work.
__backup_where: "{{ 'here' if __backup_hosts | length > 0 else 'primary' }}"
__backup_default_jobs: "{{ __backup_physical_jobs + __backup_file_jobs + (__backup_offsite_jobs if backup_offsite | length > 0 else []) }}"
__backup_physical_jobs:
  - {name: physical-full, kind: pgbackrest, calendar: 'Sun 01:30', where: "{{ __backup_where }}", options: {type: full}}
  - {name: physical-diff, kind: pgbackrest, calendar: 'Mon..Sat 01:30', where: "{{ __backup_where }}", options: {type: diff}}
__backup_file_jobs:
  - {name: logical, kind: logical, calendar: '02:30', options: {sections: [full, globals]}}
  - {name: valkey, kind: valkey, calendar: '03:00'}
  - {name: prune, kind: prune, calendar: '05:00'}
  - {name: drill, kind: drill, calendar: 'Sat 06:00', options: {probes: "{{ backup_drill_probes }}"}}
  - {name: metrics, kind: metrics, calendar: '*:0/15', delay: 30, persistent: false}
__backup_offsite_jobs:
  - {name: upload, kind: upload, calendar: '04:00'}

# A PostgreSQL host has no jobs but pgBackRest's.
__backup_user: "{{ 'holdfast-backup' if 'backup' in group_names else 'postgres' }}"
__backup_certificate: "{{ cluster_tls_dir }}/{{ 'backup' if 'backup' in group_names else 'postgresql' }}.pem"
__backup_addresses: "{{ dict(cluster_addresses | dict2items | map(attribute='key')
  | zip(cluster_addresses.values() | map('holdfast.persistence.uri_host'))) }}"

__backup_config:
  cluster: "{{ cluster_name }}"
  user: "{{ __backup_user }}"
  backup_dir: "{{ backup_dir if __backup_keeps else '' }}"
  state_dir: "{{ __backup_state_dir }}"
  metrics_file: "{{ backup_metrics_file }}"
  retention: "{{ backup_retention }}"
  offsite: "{{ __backup_places if __backup_keeps else [] }}"
  limits: "{{ __backup_limits }}"
  patroni: "{{ __backup_patroni if __backup_has_postgresql else {} }}"
  postgresql: "{{ __backup_postgresql if __backup_has_postgresql else {} }}"
  pgbackrest: "{{ __backup_pgbackrest if cluster_archiving and __backup_has_postgresql else {} }}"
  valkey: "{{ __backup_valkey if __backup_keeps and __backup_has_valkey else {} }}"
# The lookup stands in a branch of its own: whoever has a password gets no secret. In the clear, the secret keys the digests.
__backup_places: >-
  {%- set found = [] -%}
  {%- for place in backup_offsite -%}
  {%- if place.crypt_password | default('') -%}
  {%- set _ = found.append(place) -%}
  {%- else -%}
  {%- set purpose = 'crypt_password' if place.encrypt | default(true) else 'digest_key' -%}
  {%- set _ = found.append(place | combine({purpose: lookup('holdfast.persistence.secret', 'offsite_' ~ place.name, dir=cluster_secrets_dir)})) -%}
  {%- endif -%}
  {%- endfor -%}
  {{ found }}
# Only of engines that have jobs here; the program counts in seconds.
__backup_limits: >-
  {%- set engines = {'pgbackrest': 'postgresql', 'logical': 'logical', 'valkey': 'valkey', 'events': 'events'} -%}
  {%- set found = {} -%}
  {%- for kind in backup_jobs | map(attribute='kind') | select('in', __backup_kinds) | select('in', engines) | unique -%}
  {%- set limit = backup_limits[engines[kind]] | default({}) -%}
  {%- set _ = found.update({engines[kind]: {'good': limit.good | default(0) | int * 3600, 'proved': limit.proved | default(0) | int * 3600}}) -%}
  {%- endfor -%}
  {{ found }}
__backup_patroni:
  urls: "{{ cluster_groups.postgresql | map('extract', __backup_addresses)
    | map('regex_replace', '^(.*)$', 'https://\\1:' ~ cluster_ports.patroni) }}"
  ca_cert: "{{ cluster_tls_dir }}/ca.crt"
  client_cert: "{{ __backup_certificate }}"
  member: "{{ inventory_hostname if 'postgresql' in group_names else '' }}"
__backup_postgresql:
  bin_dir: "{{ cluster_platform.postgresql.bin_dir }}"
  port: "{{ cluster_ports.postgresql }}"
  user: dumper
  password: "{{ cluster_postgresql_dump_password if __backup_keeps else '' }}"
  ca_cert: "{{ cluster_tls_dir }}/ca.crt"
  client_cert: "{{ cluster_tls_dir ~ '/dumper.pem' if 'backup' in group_names else __backup_certificate }}"
__backup_pgbackrest:
  stanza: "{{ cluster_name }}"
  repositories: "{{ __backup_repositories }}"
__backup_repositories: >-
  {%- set found = [] -%}
  {%- for repository in __pgbackrest_numbered -%}
  {%- set days = repository.retention_full | default(2) if repository.retention_full_type | default('count') == 'time' else 0 -%}
  {%- set _ = found.append({'number': repository.number, 'name': repository.name, 'path': repository.path, 'retention_days': days,
                            'retention_full': repository.retention_full | default(2),
                            'own': repository.number in __pgbackrest_own, 'local': repository.type in ['host', 'disk']}) -%}
  {%- endfor -%}
  {{ found }}
__backup_valkey:
  username: backup
  password: "{{ cluster_valkey_backup_password }}"
  ca_cert: "{{ cluster_tls_dir }}/ca.crt"
  client_cert: "{{ __backup_certificate }}"
  nodes: "{{ cluster_groups.valkey | holdfast.persistence.valkey_nodes(hostvars, [{'port': 7001}, {'port': 7002}]) }}"

__backup_own_programs:
  - name: holdfast-backup
    settings: "{{ __backup_config }}"
    settings_file: /etc/holdfast/backup.json
    sensitive: true
    command: /usr/local/sbin/holdfast-backup
__backup_folders: "{{ __backup_state_folders + (__backup_kept_folders if __backup_keeps else []) }}"
__backup_state_folders:
  - path: "{{ __backup_state_dir }}"
    owner: "{{ __backup_user }}"
__backup_kept_folders:
  - path: "{{ backup_dir }}"
    # The users of jobs and of temporary servers pass through to their folders.
    mode: "0711"

__backup_removed: "{{ ['/etc/holdfast/backup-jobs.json', __backup_state_dir] + ([backup_metrics_file] if backup_metrics_file else []) }}"
