---
# SPDX-License-Identifier: Apache-2.0
- name: update | Check for package updates and processes that need a restart
  holdfast.persistence._package_status:
    programs: [{name: pgbackrest-server.service, packages: "{{ cluster_plan.pgbackrest.packages }}"}]
    upgrades: "{{ __pgbackrest_upgrades | default(__options.update_packages) }}"
  register: __pgbackrest_status

- name: update | Show the update plan
  ansible.builtin.debug:
    msg: "{{ inventory_hostname }}: {{ __pgbackrest_status.reasons | join(', ') }}"
  changed_when: ansible_check_mode
  when: __pgbackrest_status.reasons | length > 0

- name: update | Upgrade the packages without restarting the server
  ansible.builtin.apt:
    name: "{{ __pgbackrest_status.newer }}"
    state: latest # noqa: package-latest
    policy_rc_d: 101
    lock_timeout: 300
  when: __pgbackrest_status.newer | length > 0

- name: update | Check whether the server is running an outdated binary
  holdfast.persistence._package_status:
    programs: [{name: pgbackrest-server.service, packages: "{{ cluster_plan.pgbackrest.packages }}"}]
    upgrades: false
  register: __pgbackrest_upgraded

- name: update | Restart the pgBackRest server
  ansible.builtin.systemd_service:
    name: pgbackrest-server.service
    state: restarted
  when: __pgbackrest_upgraded.outdated | length > 0

- name: update | Verify WAL archiving
  ansible.builtin.import_tasks: verify.yml
  when: __pgbackrest_status.reasons | length > 0 and not ansible_check_mode
