---
# SPDX-License-Identifier: Apache-2.0
# Three hosts hold the lock, so it survives the loss or reboot of one. Delegation reaches them whatever --limit selects.
- name: Refuse while another run changes the cluster
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  become: true
  strategy: ansible.builtin.linear
  any_errors_fatal: true
  tags: [always]
  tasks:
    # The order is fixed, so the first host decides between runs that start together.
    - name: Acquire the run lock
      holdfast.persistence._run_lock:
      # Ansible also evaluates this when a whole playbook is skipped, and then there is no item.
      delegate_to: "{{ item | default(inventory_hostname) }}"
      loop: "{{ __contract.lock_hosts }}"
      loop_control:
        break_when: __lock is failed
      register: __lock
      run_once: true
