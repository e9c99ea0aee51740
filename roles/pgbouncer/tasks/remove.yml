---
# SPDX-License-Identifier: Apache-2.0
- name: remove | Stop PgBouncer and delete the configuration
  holdfast.persistence.teardown:
    units: [pgbouncer.service]
    paths:
      - /etc/pgbouncer/hba.conf
      - /etc/pgbouncer/pgbouncer.ini
      - /etc/pgbouncer/userlist.txt
      - /etc/systemd/system/pgbouncer.service.d/holdfast.conf
      - "{{ __pgbouncer_library }}"

- name: remove | Delete the programs that reload PgBouncer and hold the pools
  holdfast.persistence.program:
    programs: "{{ __pgbouncer_own_programs | map('combine', {'state': 'absent'}) }}"
