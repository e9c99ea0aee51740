---
# SPDX-License-Identifier: Apache-2.0
# The catalogs contain passwords, so they are never written to disk on the controller.
- name: Read the primary's catalogs
  ansible.builtin.slurp:
    src: /var/lib/holdfast/upgrade/catalogs.tar.gz
  register: __upgrade_archive
  no_log: true
  when: inventory_hostname == __step.variables.primary

- name: Store the catalogs in memory
  ansible.builtin.set_fact:
    __upgrade_catalogs: "{{ hostvars[__step.variables.primary].__upgrade_archive.content }}"
  no_log: true
