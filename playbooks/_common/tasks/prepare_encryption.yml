---
# SPDX-License-Identifier: Apache-2.0
# For an encrypted archive of events. __encryption_identity: the variable that names the file of an identity, if an import needs one.
- name: Refuse an identity that the controller lacks
  ansible.builtin.assert:
    that: __options[__encryption_identity] | expanduser is file
    fail_msg: >-
      {{ __encryption_identity }} is {{ __options[__encryption_identity] }}, which is not a file on the controller.
      Name the file that age-keygen wrote. Nothing was written.
    quiet: true
  when: __encryption_identity is defined

- name: Look for age, which encrypts archives
  ansible.builtin.stat:
    path: /usr/bin/age
    get_checksum: false
  register: __encryption_program

- name: Install age
  ansible.builtin.apt:
    name: age
    install_recommends: false
    update_cache: true
    lock_timeout: 300
  when: not __encryption_program.stat.exists
