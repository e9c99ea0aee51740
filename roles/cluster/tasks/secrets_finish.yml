---
# SPDX-License-Identifier: Apache-2.0
- name: secrets_finish | Read whether the rotation is complete
  ansible.builtin.find:
    paths: "{{ cluster_plan.secrets_dir }}"
    patterns: "{{ __cluster_rotating | map('regex_replace', '$', '.next') }}"
  register: __cluster_next
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true

- name: secrets_finish | Refuse while the rotation is incomplete
  ansible.builtin.assert:
    that: __cluster_next.matched == 0
    fail_msg: >-
      Nothing was changed. {{ __cluster_next.files | map(attribute='path') | map('basename') | join(', ') }} in {{ cluster_plan.secrets_dir }}
      are not current yet. Run the playbook without rotate_passwords_finish first, and give applications the new passwords.
    quiet: true
  run_once: true

- name: secrets_finish | Delete the old passwords on the controller
  ansible.builtin.file:
    path: "{{ cluster_plan.secrets_dir }}/{{ item }}.previous"
    state: absent
  loop: "{{ __cluster_rotating }}"
  register: __cluster_ended
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true

- name: secrets_finish | Show that no rotation was under way
  ansible.builtin.debug:
    msg: "Nothing had to be ended: no rotation is under way, {{ cluster_plan.secrets_dir }} has none of these passwords as NAME.previous."
  run_once: true
  when: __cluster_ended is not changed
