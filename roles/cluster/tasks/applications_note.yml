---
# SPDX-License-Identifier: Apache-2.0
# Before anything is made, so that whatever a killed run has made is known to be an application's.
- name: applications_note | Create the folder of secrets
  ansible.builtin.file:
    path: "{{ cluster_plan.secrets_dir }}"
    state: directory
    mode: "0700"
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true

- name: applications_note | Note the users and certificates of applications on the controller
  ansible.builtin.lineinfile:
    path: "{{ cluster_plan.applications.record }}"
    line: "{{ item }}"
    create: true
    mode: "0600"
  loop: "{{ cluster_plan.applications.unrecorded }}"
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true
