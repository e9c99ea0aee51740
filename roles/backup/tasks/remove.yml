---
# SPDX-License-Identifier: Apache-2.0
# Stop the timers first, so that no job starts while the command is being deleted.
- name: remove | Stop the timers
  holdfast.persistence.backup_schedule:
    jobs: []

# Backups are deleted only with destroy_repositories.
- name: remove | Delete the holdfast-backup executable, configuration and state
  holdfast.persistence._service:
    programs: "{{ cluster_plan.backup.programs | map('combine', {'state': 'absent'}) }}"
    absent_paths: >-
      {{ ['/etc/holdfast/backup-jobs.json', cluster_plan.backup.state_dir, cluster_plan.backup.metrics_file] | select
         + ([cluster_plan.backup.dir] if __options.destroy_repositories | default(false) else []) }}
