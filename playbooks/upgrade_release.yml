---
# SPDX-License-Identifier: Apache-2.0
# All hosts to the next Debian release, `-e upgrade_to=trixie`: one after the other leaves the routes, upgrades, boots and comes back.
# PostgreSQL keeps its major version, which upgrade_postgresql.yml changes later. With --check it only says what it would do.
# Run it again after an interruption.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: upgrade_release

- name: One run at a time
  ansible.builtin.import_playbook: _common/lock.yml

- name: Finish the packages of an interrupted upgrade
  ansible.builtin.import_playbook: _upgrade_release/repair_packages.yml

- name: Refuse what cannot work, before anything changes
  ansible.builtin.import_playbook: _common/preflight.yml
  vars:
    __mended_rules: [postgresql_release_mixed, pgbackrest_release]

- name: Refuse while etcd takes no writes
  ansible.builtin.import_playbook: _common/check_etcd_alarms.yml

- name: Plan the order, and refuse what the next release could not carry on
  ansible.builtin.import_playbook: _upgrade_release/plan.yml

- name: Upgrade all hosts but the one that leads PostgreSQL
  ansible.builtin.import_playbook: _upgrade_release/hosts.yml
  vars:
    __release_hosts: "{{ __release.first }}"

- name: Switch to an upgraded member while the pools wait
  ansible.builtin.import_playbook: switchover.yml
  when: __release.last | default([]) | length > 0

# The primary now sorts with the libraries of the new release.
- name: Rebuild the indexes whose collation has changed
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Rebuild the indexes whose collation has changed
      holdfast.persistence._postgresql_collations:
        login_port: "{{ cluster_plan.ports.postgresql }}"

- name: Upgrade the host that led
  ansible.builtin.import_playbook: _upgrade_release/hosts.yml
  vars:
    __release_hosts: "{{ __release.last }}"

- name: Upgrade pgBackRest
  hosts: postgresql:backup
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Release pgBackRest's version
      ansible.builtin.dpkg_selections:
        name: pgbackrest
        selection: install
      when: cluster_plan.archiving and not ansible_check_mode

    - name: Upgrade pgBackRest on all hosts at once
      ansible.builtin.import_role:
        name: holdfast.persistence.pgbackrest
        tasks_from: update.yml
      vars:
        __pgbackrest_upgrades: true
      when: cluster_plan.archiving

- name: Write the configuration that the new release takes
  ansible.builtin.import_playbook: site.yml
  when: not ansible_check_mode
