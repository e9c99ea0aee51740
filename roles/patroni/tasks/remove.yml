---
# SPDX-License-Identifier: Apache-2.0
# Stop the helper services first, so that they do not react to the Patroni shutdown.
- name: remove | Stop and delete the helper services
  holdfast.persistence._service:
    programs: "{{ cluster_plan.patroni.programs | map('combine', {'state': 'absent'}) }}"

- name: remove | Stop Patroni and PostgreSQL, and delete their configuration and data
  holdfast.persistence._service:
    absent_units: [patroni.service, holdfast-task-replica.service]
    absent_paths:
      - "{{ cluster_plan.patroni.data_dir }}"
      - "{{ cluster_plan.patroni.data_dir }}.incomplete"
      - "{{ cluster_plan.patroni.data_dir }}.incomplete.json"
      - "{{ cluster_plan.patroni.wal_path or cluster_plan.patroni.data_dir }}"
      - /etc/patroni/config.yml
      - /etc/holdfast/tuning.json
      - /etc/systemd/system/patroni.service.d/holdfast.conf
      - /usr/local/lib/holdfast/watchdog
      - /usr/local/lib/holdfast/role-changed
      - /usr/local/lib/holdfast/restore-wal
      - /usr/local/lib/holdfast/unreachable-repositories
      - /usr/local/lib/holdfast/archive-wal
      - /usr/local/lib/holdfast/copy-site
      - /usr/local/lib/holdfast/create-replica
      - /run/patroni-guard
      - /var/lib/postgresql/.pgpass-patroni
      - /var/lib/holdfast/restore
