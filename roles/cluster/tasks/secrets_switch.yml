---
# SPDX-License-Identifier: Apache-2.0
- name: secrets_switch | Find the new passwords
  ansible.builtin.find:
    paths: "{{ cluster_plan.secrets_dir }}"
    patterns: "{{ __cluster_rotating | map('regex_replace', '$', '.next') }}"
  register: __cluster_next
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true

# Copied before the rename: applications that still use the old password must be served whenever a run is killed.
- name: secrets_switch | Keep the old passwords on the controller
  ansible.builtin.copy:
    src: "{{ item.path | regex_replace('[.]next$', '') }}"
    dest: "{{ item.path | regex_replace('[.]next$', '.previous') }}"
    mode: "0600"
  diff: false
  loop: "{{ __cluster_next.files }}"
  loop_control:
    label: "{{ item.path | basename }}"
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true

# A rename, so that every moment has a whole file.
- name: secrets_switch | Make the new ones current on the controller
  ansible.builtin.command:
    argv: [mv, "{{ item.path }}", "{{ item.path | regex_replace('[.]next$', '') }}"]
    removes: "{{ item.path }}"
  changed_when: true
  loop: "{{ __cluster_next.files }}"
  loop_control:
    label: "{{ item.path | basename }}"
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true
  when: not ansible_check_mode
