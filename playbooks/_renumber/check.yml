---
# SPDX-License-Identifier: Apache-2.0
# __renumber_former: the address at which the cluster knows a host; the group __renumber_moving has the hosts that have another one now.
- name: Show which hosts move
  hosts: "all{{ ['standalone', 'application'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  any_errors_fatal: true
  tasks:
    - name: Remember where the cluster knows the host
      ansible.builtin.set_fact:
        __renumber_former: "{{ cluster_probe.address | default('') or cluster_plan.address }}"

    - name: Refuse a part of the hosts, and an address that another host had
      ansible.builtin.assert:
        that:
          - ansible_play_hosts_all | length == __renumber_hosts | length
          - __renumber_taken | length == 0
        fail_msg: >-
          Nothing was changed.
          {{ 'Every member has to learn the new addresses: run the playbook on the whole inventory, without --limit.' if __renumber_taken | length == 0
             else __renumber_taken | join(', ') ~ ' belonged to another host until now, and members could not tell the two apart: give the hosts'
             ~ ' addresses that none of them had, run this playbook, then move them to the wanted ones and run it again.' }}
        quiet: true
      vars:
        __renumber_hosts: "{{ groups['all'] | difference(groups['standalone'] | default([]) + groups['application'] | default([])) }}"
        __renumber_all: "{{ ansible_play_hosts | map('extract', hostvars) | map(attribute='__renumber_former') }}"
        __renumber_taken: "{{ __renumber_all | difference([__renumber_former]) | intersect([cluster_plan.address]) }}"

    - name: Show who moves
      ansible.builtin.debug:
        msg: "{{ __renumber_former }} -> {{ cluster_plan.address }}"
      when: __renumber_former != cluster_plan.address

    - name: Group the hosts that move
      ansible.builtin.group_by:
        key: "__renumber_{{ 'moving' if __renumber_former != cluster_plan.address else 'staying' }}"
      changed_when: false

    - name: Show that no host moves
      ansible.builtin.debug:
        msg: >-
          Nothing to carry: the cluster knows every host at its cluster_address. The playbook ends with site.yml in any case.
      run_once: true
      when: groups['__renumber_moving'] | default([]) | length == 0
