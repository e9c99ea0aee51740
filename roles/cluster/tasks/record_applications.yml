---
# SPDX-License-Identifier: Apache-2.0
# Record ownership before creating anything, so that objects left by an interrupted run can be traced to an application.
- name: record_applications | Record the applications' resources on the controller
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true
  block:
    - name: record_applications | Create the secrets directory
      ansible.builtin.file:
        path: "{{ cluster_plan.secrets_dir }}"
        state: directory
        mode: "0700"

    - name: record_applications | Record application users and certificates on the controller
      ansible.builtin.lineinfile:
        path: "{{ cluster_plan.applications.record }}"
        line: "{{ item }}"
        create: true
        mode: "0600"
      loop: "{{ cluster_plan.applications.unrecorded }}"
