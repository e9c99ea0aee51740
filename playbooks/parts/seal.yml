---
# SPDX-License-Identifier: Apache-2.0
# After all tiers: a host that is as it was when the run began, or as an earlier run left it, needs nothing.
- name: Note what the next run need not go through
  hosts: "all{{ ['standalone', 'application'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}{{ __left_out | default('') }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Look at the host again, and seal what the run has found in order
      holdfast.persistence.settled:
        wish: "{{ __preflight_verdict.wish }}"
        begun: "{{ __site_look.seen }}"
      when: __site_look.seen | default('') != ''
