---
# SPDX-License-Identifier: Apache-2.0
- name: Update the load balancers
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
    __balancer_update: "{{ lookup('holdfast.persistence._decide', 'balancer_update') }}"
  tasks:
    - name: Check for package updates and pending service restarts
      holdfast.persistence._package_status:
        programs: "{{ __balancer_programs }}"
        upgrades: "{{ __options.update_packages }}"
      register: __balancer_status

    - name: Find the host that holds the virtual IP
      holdfast.persistence._status:
        query: host
      register: __balancer_host

    - name: Show the load balancer update plan
      ansible.builtin.debug:
        msg: "{{ item }}: {{ hostvars[item].__balancer_status.reasons | join(', ') }}"
      loop: "{{ __balancer_update.order }}"
      changed_when: ansible_check_mode
      run_once: true

    - name: Update one load balancer at a time
      ansible.builtin.include_tasks: tasks/balancer.yml
      loop: "{{ __balancer_update.order }}"
      loop_control:
        loop_var: __balancer
      when: not ansible_check_mode
