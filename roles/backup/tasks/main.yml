---
# SPDX-License-Identifier: Apache-2.0
- name: Skip hosts that run no backup jobs
  ansible.builtin.meta: end_role
  when: not cluster_plan.backup.enabled

- name: Install and configure holdfast-backup
  holdfast.persistence._service:
    files:
      - {path: "{{ cluster_plan.backup.state_dir }}", owner: "{{ cluster_plan.backup.user }}"}
      # Jobs and temporary servers run as different users, which need to traverse this directory.
      - {path: "{{ cluster_plan.backup.dir }}", mode: "0711", only_if: "{{ cluster_plan.backup.stores_files }}"}
    programs: "{{ cluster_plan.backup.programs }}"
  register: __backup_installed

# Only disaster_recovery.yml pauses the jobs, and it has verified that no other primary writes to the repositories.
- name: Claim the off-site targets
  holdfast.persistence._backup_command:
    arguments: "{{ ['claim', '--take-over'] if __backup_paused | default(false) else ['claim'] }}"
  when:
    - cluster_plan.backup.has_offsite and not ansible_check_mode
    - __backup_installed is changed or __backup_paused | default(false)

# Schedule the jobs after the installation, because a timer may fire immediately.
- name: Schedule the jobs
  holdfast.persistence.backup_schedule:
    jobs: "{{ [] if __backup_paused | default(false) else cluster_plan.backup.jobs }}"
    writable: "{{ cluster_plan.backup.dir if cluster_plan.backup.stores_files else '' }}"
    first_backup: true
