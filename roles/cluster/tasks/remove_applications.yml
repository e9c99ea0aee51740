---
# SPDX-License-Identifier: Apache-2.0
# These users are already locked out. The record is updated last, so that the next run can complete an interrupted cleanup.
- name: remove_applications | Clean up on the controller
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true
  block:
    - name: remove_applications | Delete the passwords, certificates and settings of removed applications
      ansible.builtin.file:
        path: "{{ item }}"
        state: absent
      loop: "{{ cluster_plan.applications.retired_files }}"

    - name: remove_applications | Update the saved list of application users and certificates
      ansible.builtin.lineinfile:
        path: "{{ cluster_plan.applications.record }}"
        line: "{{ item }}"
        state: absent
      loop: "{{ cluster_plan.applications.obsolete }}"
