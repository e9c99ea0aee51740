---
# SPDX-License-Identifier: Apache-2.0
# Three hosts hold the lock, so it survives the loss or reboot of one. Delegation reaches those that --limit excludes.
- name: Acquire the run lock
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  become: true
  strategy: ansible.builtin.linear
  any_errors_fatal: true
  tags: [always]
  tasks:
    # The first host acts as a tiebreaker. Otherwise, two concurrent runs could each lock some of the hosts, and both would fail.
    - name: Acquire the run lock on the first host
      holdfast.persistence._run_lock:
      delegate_to: "{{ item }}"
      loop: "{{ (__playbook_spec.lock_hosts | default([]))[:1] }}"
      when: inventory_hostname == (item if item in ansible_play_hosts else ansible_play_hosts[0])

    - name: Acquire the run lock on the other hosts
      holdfast.persistence._run_lock:
      delegate_to: "{{ item }}"
      loop: "{{ (__playbook_spec.lock_hosts | default([]))[1:] }}"
      when: inventory_hostname == (item if item in ansible_play_hosts else ansible_play_hosts[0])

    - name: Save new and imported secrets
      holdfast.persistence._secret_store:
        step: save
      run_once: true
