---
# SPDX-License-Identifier: Apache-2.0
# Finds a host that can work for all others, so that one that is down stops nothing. __find_among: names of hosts; sets __found_host.
- name: Prepare the delegation
  ansible.builtin.import_tasks: prepare_delegation.yml

- name: Ask which hosts answer
  holdfast.persistence._query:
    module: ansible.builtin.ping
  delegate_to: "{{ item }}"
  loop: "{{ __find_among }}"
  register: __find_asked
  run_once: true

- name: Refuse if no host answers
  ansible.builtin.assert:
    that: __find_asked.results | map(attribute='errors') | select('equalto', []) | length > 0
    fail_msg: "None of {{ __find_among | join(', ') }} answers: {{ __find_asked.results | map(attribute='errors') | flatten | unique | join('; ') }}.
      Start one of them, then run the playbook again."
    quiet: true
  run_once: true

- name: Remember a host that answers
  ansible.builtin.set_fact:
    __found_host: "{{ __find_asked.results | selectattr('errors', 'equalto', []) | map(attribute='item') | first }}"
  run_once: true
