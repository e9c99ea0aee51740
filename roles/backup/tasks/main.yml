---
# SPDX-License-Identifier: Apache-2.0
- name: Install the backup program and jobs
  when: cluster_plan.backup.enabled
  block:
    - name: Install and configure the backup program
      holdfast.persistence._service:
        files:
          - {path: "{{ cluster_plan.backup.state_dir }}", owner: "{{ cluster_plan.backup.user }}"}
          # The users of jobs and of temporary servers must be able to reach their own directories.
          - {path: "{{ cluster_plan.backup.dir }}", mode: "0711", only_if: "{{ cluster_plan.backup.stores_files }}"}
        programs: "{{ cluster_plan.backup.programs }}"
      register: __backup_installed

    # This comes second, because a timer may fire at once.
    - name: Schedule the jobs
      holdfast.persistence.backup_schedule:
        jobs: "{{ [] if __backup_paused | default(false) else cluster_plan.backup.jobs }}"
        writable: "{{ cluster_plan.backup.dir if cluster_plan.backup.stores_files else '' }}"
        first_backup: true

    - name: Delete the program of an earlier release, which no timer starts any more
      holdfast.persistence._service:
        absent_paths: "{{ __backup_installed.called }}"
      when: __backup_installed.called | length > 0
