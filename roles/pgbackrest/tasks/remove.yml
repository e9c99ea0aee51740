---
# SPDX-License-Identifier: Apache-2.0
# Repositories are deleted only with destroy_repositories.
- name: remove | Stop the pgBackRest server and delete the configuration
  holdfast.persistence._service:
    programs: "{{ cluster_plan.pgbackrest.programs | map('combine', {'state': 'absent'}) }}"
    absent_units: [pgbackrest-server.service]
    absent_paths: >-
      {{ ['/etc/pgbackrest.conf', '/etc/systemd/system/pgbackrest-server.service', '/etc/systemd/system/pgbackrest-server.service.d/sandbox.conf']
         + [cluster_plan.pgbackrest.spool_dir, '/etc/pgbackrest-sftp']
         + (cluster_plan.pgbackrest.directories | map(attribute='path') | list + cluster_plan.pgbackrest.snapshot_directories
            if __options.destroy_repositories | default(false) else []) }}
