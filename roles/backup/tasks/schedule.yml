---
# SPDX-License-Identifier: Apache-2.0
- name: schedule | Write the jobs' timers
  holdfast.persistence.backup_schedule:
    jobs: "{{ backup_jobs | selectattr('kind', 'in', __backup_kinds) }}"
    writable: "{{ backup_dir if __backup_keeps else '' }}"
    first_backup: true

- name: schedule | Delete the program of an earlier release, which no timer starts any more
  holdfast.persistence.teardown:
    paths: "{{ __backup_installed.called }}"
  when: __backup_installed.called | length > 0
