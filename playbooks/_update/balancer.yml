---
# SPDX-License-Identifier: Apache-2.0
- name: Update the balancers, the one with the virtual address last
  hosts: balancer
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [balancer]
  roles:
    - role: holdfast.persistence.cluster
  vars:
    __balancer_programs:
      - name: haproxy.service
        packages: [haproxy]
      - name: pgbouncer.service
        packages: [pgbouncer]
      - name: keepalived.service
        packages: [keepalived]
    __balancer_reasons: "{{ dict(ansible_play_hosts | zip(ansible_play_hosts | map('extract', hostvars) | map(attribute='__balancer_status.reasons'))) }}"
    # The address moves once, to balancers that are up to date, if its holder comes last.
    __balancer_holders: >-
      {{ dict(ansible_play_hosts | zip(ansible_play_hosts | map('extract', hostvars) | map(attribute='__balancer_host.addresses')))
         | dict2items | selectattr('value', 'contains', cluster_plan.vip) | map(attribute='key') | list }}
    __balancer_order: >-
      {{ (ansible_play_hosts | reject('in', __balancer_holders) | list + __balancer_holders)
         | select('in', __balancer_reasons | dict2items | selectattr('value') | map(attribute='key')) | list }}
  tasks:
    - name: Look at the packages, and at the programs that run
      holdfast.persistence._package_status:
        programs: "{{ __balancer_programs }}"
        upgrades: "{{ __options.update_packages }}"
      register: __balancer_status

    - name: See who has the virtual address
      holdfast.persistence._status:
        query: host
      register: __balancer_host

    - name: Show which balancers are updated, in this order, and why
      ansible.builtin.debug:
        msg: "{{ item }}: {{ __balancer_reasons[item] | join(', ') }}"
      loop: "{{ __balancer_order }}"
      changed_when: ansible_check_mode
      run_once: true

    - name: Update one after the other, and stop at the first that does not come back
      ansible.builtin.include_tasks: tasks/balancer.yml
      loop: "{{ __balancer_order }}"
      loop_control:
        loop_var: __balancer
      when: not ansible_check_mode
