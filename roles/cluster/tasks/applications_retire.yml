---
# SPDX-License-Identifier: Apache-2.0
# The servers refuse these users already. The record goes last, so that an interrupted run is finished by the next one.
- name: applications_retire | Delete passwords, certificates and settings of applications that are gone
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop: "{{ cluster_plan.applications.retired_files }}"
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true

- name: applications_retire | Note whose users and certificates are left
  ansible.builtin.lineinfile:
    path: "{{ cluster_plan.applications.record }}"
    line: "{{ item }}"
    state: absent
  loop: "{{ cluster_plan.applications.obsolete }}"
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true
