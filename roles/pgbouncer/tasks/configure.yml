---
# SPDX-License-Identifier: Apache-2.0
- name: Configure | See which user PgBouncer runs as
  ansible.builtin.import_role:
    name: holdfast.persistence.cluster
    tasks_from: pgbouncer_user.yml

# Before the unit's drop-in, which calls them.
- name: Configure | Install the programs that reload PgBouncer and hold the pools during a switchover
  holdfast.persistence.program:
    programs: "{{ __pgbouncer_own_programs }}"

- name: Configure | Write the files of PgBouncer
  holdfast.persistence.files:
    files: "{{ __pgbouncer_scripts + __pgbouncer_config_files }}"
  vars:
    __pgbouncer_config_files:
      - path: /etc/pgbouncer/hba.conf
        content: "{{ lookup('ansible.builtin.template', 'hba.conf.j2') }}"
      - path: /etc/pgbouncer/pgbouncer.ini
        content: "{{ lookup('ansible.builtin.template', 'pgbouncer.ini.j2') }}"
        group: "{{ cluster_pgbouncer_runs_as }}"
        mode: "0640"
      - path: /etc/pgbouncer/userlist.txt
        content: "{{ lookup('ansible.builtin.template', 'userlist.txt.j2') }}"
        group: "{{ cluster_pgbouncer_runs_as }}"
        mode: "0640"
        # Holds a password: neither diff nor log shows the content.
        sensitive: true
      - path: /etc/systemd/system/pgbouncer.service.d/holdfast.conf
        content: "{{ lookup('ansible.builtin.template', 'pgbouncer.service.conf.j2') }}"
  register: __pgbouncer_written
