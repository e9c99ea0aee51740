---
# SPDX-License-Identifier: Apache-2.0
# __cluster_rotating: names of generated secrets; __cluster_beginning: those that change now.
# NAME is the current one, NAME.next the coming, NAME.previous the one before.
- name: secrets_begin | See whether a rotation is under way
  ansible.builtin.find:
    paths: "{{ cluster_plan.secrets_dir }}"
    patterns: "{{ __cluster_rotating | map('regex_replace', '$', '.previous') }}"
  register: __cluster_secrets_rotated
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true

- name: secrets_begin | Show that no new passwords are made
  ansible.builtin.debug:
    msg: >-
      No new passwords are made: a rotation is under way, {{ __cluster_secrets_rotated.files | map(attribute='path') | map('basename') | sort | join(', ') }} in
      {{ cluster_plan.secrets_dir }} are the old ones and valid as well. This run finishes what an interruption left. To end the old ones run it with
      rotate_passwords_finish=true, then run it again for new ones.
  run_once: true
  when: __cluster_secrets_rotated.matched > 0

- name: secrets_begin | Make the new passwords
  ansible.builtin.copy:
    dest: "{{ item }}.next"
    content: "{{ lookup('ansible.builtin.password', '/dev/null', length=32, chars=['ascii_letters', 'digits']) }}\n"
    mode: "0600"
    # What the operator wrote, or a killed run made, stays: servers may accept that password already.
    force: false
  diff: false
  # Those that exist, not those that the inventory gives.
  loop: "{{ query('ansible.builtin.fileglob', *(__cluster_beginning | map('regex_replace', '^', cluster_plan.secrets_dir ~ '/'))) }}"
  loop_control:
    label: "{{ item | basename }}"
  delegate_to: localhost
  vars:
    ansible_become: false
  run_once: true
  when: __cluster_secrets_rotated.matched == 0
