---
# SPDX-License-Identifier: Apache-2.0
# One step. All balancers walk through all steps together; the step's own host acts. No client of PgBouncer loses its connection.
- name: One balancer
  any_errors_fatal: true
  block:
    - name: Refuse unless the balancer serves
      holdfast.persistence.pgbouncer_info:
        socket: "{{ cluster_plan.pgbouncer.socket }}"
      when: inventory_hostname == __balancer

    - name: Upgrade the packages, the services run on
      ansible.builtin.apt:
        name: "{{ __balancer_status.newer }}"
        state: latest # noqa: package-latest
        policy_rc_d: 101
        lock_timeout: 300
      when: inventory_hostname == __balancer and __balancer_status.newer | length > 0

    - name: See which services run an old program now
      holdfast.persistence._package_status:
        programs: "{{ __balancer_programs }}"
        upgrades: false
      register: __balancer_upgraded
      when: inventory_hostname == __balancer

    # A reload replaces HAProxy's program; the process before continues with the sessions that it has, and no longer checks members.
    - name: Hand over to a new process of HAProxy
      ansible.builtin.systemd_service:
        name: haproxy.service
        state: reloaded
      when: inventory_hostname == __balancer and 'haproxy.service' in __balancer_upgraded.outdated

    - name: Wait until the new process routes to the primary
      holdfast.persistence.haproxy_info:
      register: __balancer_routes
      until: >-
        __balancer_routes is succeeded
        and __balancer_routes.backends.read_write_members.servers | selectattr('up') | list | length == 1
      retries: 30
      delay: 1
      when: inventory_hostname == __balancer

    - name: Move PgBouncer's released connections to the new process
      holdfast.persistence.pgbouncer_pool:
        socket: "{{ cluster_plan.pgbouncer.socket }}"
        state: reconnected
      when: inventory_hostname == __balancer and 'haproxy.service' in __balancer_upgraded.outdated

    # It takes the new connections; the process before ends with its last client (pgbouncer_drain).
    - name: Hand over to a new process of PgBouncer
      ansible.builtin.command:
        argv: [/usr/local/lib/holdfast/pgbouncer/pgbouncer-takeover]
      changed_when: true
      when: inventory_hostname == __balancer and 'pgbouncer.service' in __balancer_upgraded.outdated

    - name: Restart keepalived
      ansible.builtin.include_tasks: keepalived.yml
      when: "'keepalived.service' in hostvars[__balancer].__balancer_upgraded.outdated"

    - name: Check that all services run the new programs
      holdfast.persistence._package_status:
        programs: "{{ __balancer_programs }}"
        upgrades: false
      register: __balancer_after
      until: __balancer_after.outdated | length == 0
      retries: 10
      delay: 1
      when: inventory_hostname == __balancer

    - name: Check that the balancer serves
      holdfast.persistence.pgbouncer_info:
        socket: "{{ cluster_plan.pgbouncer.socket }}"
      when: inventory_hostname == __balancer
  rescue:
    - name: Show how to continue
      ansible.builtin.fail:
        msg: >-
          Stopped at the balancer {{ __balancer }} ({{ ansible_failed_task.name }}): {{ ansible_failed_result.msg | default('failed') }}
          The next balancers were not touched. Repair this balancer, then run update.yml again: the update continues here.
