---
# SPDX-License-Identifier: Apache-2.0
# These users are already locked out. The record is updated last, so that the next run can complete an interrupted cleanup.
- name: remove_applications | Delete the exported settings of removed applications
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop: "{{ cluster_plan.applications.retired_files }}"
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true

- name: remove_applications | Delete the passwords and certificates of removed applications
  holdfast.persistence._secret_store:
    step: retire
  run_once: true
