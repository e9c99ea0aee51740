---
# SPDX-License-Identifier: Apache-2.0
# __cluster_given: passwords of the inventory, by the name a reader knows.
- name: secrets_strength | Refuse passwords that are empty or weak
  ansible.builtin.assert:
    that: __cluster_weak | length == 0
    fail_msg: >-
      Nothing was changed. {{ __cluster_weak | join('; ') }}. Write a better password, or delete the file to have a password made.
    quiet: true
  vars:
    __cluster_coming: "{{ query('ansible.builtin.fileglob', *(__cluster_rotating | map('regex_replace', '^(.*)$', cluster_plan.secrets_dir ~ '/\\1.next'))) }}"
    __cluster_weak: >-
      {{ (__cluster_given | combine(dict(__cluster_coming | zip(query('ansible.builtin.file', *__cluster_coming)))))
         | holdfast.persistence._weak_passwords }}
  run_once: true
