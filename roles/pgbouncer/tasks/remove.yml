---
# SPDX-License-Identifier: Apache-2.0
- name: remove | Stop PgBouncer and delete the configuration and helper scripts
  holdfast.persistence._service:
    programs: "{{ cluster_plan.pgbouncer.programs | map('combine', {'state': 'absent'}) }}"
    absent_units: [pgbouncer.service]
    absent_paths:
      - /etc/pgbouncer/hba.conf
      - /etc/pgbouncer/pgbouncer.ini
      - /etc/pgbouncer/userlist.txt
      - /etc/systemd/system/pgbouncer.service.d/holdfast.conf
      - "{{ __pgbouncer_library }}"
