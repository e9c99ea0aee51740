---
# SPDX-License-Identifier: Apache-2.0
# Before the firewall's file is written, which a boot would load.
- name: Keep the operator's connection
  ansible.builtin.import_tasks: connection.yml

- name: See whether the tier is new
  ansible.builtin.import_tasks: marks.yml

- name: Know where packages come from
  ansible.builtin.import_tasks: sources.yml

- name: Install the packages
  ansible.builtin.import_tasks: packages.yml

- name: Keep packages from restarting services
  ansible.builtin.import_tasks: restarts.yml

- name: Set the kernel
  ansible.builtin.import_tasks: kernel.yml

- name: Keep the clock
  ansible.builtin.import_tasks: time.yml

- name: Close what is not needed
  ansible.builtin.import_tasks: firewall.yml
