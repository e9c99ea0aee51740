---
# SPDX-License-Identifier: Apache-2.0
# Client connections survive only if the virtual IP returns to the same host, so no other balancer may claim it during the restart. A timer on each host
# starts keepalived again if the playbook is interrupted.
- name: Prevent the other load balancers from claiming the virtual IP
  when: inventory_hostname != __balancer and __balancer in __balancer_update.holders
  block:
    - name: Set a fallback timer to restart keepalived
      ansible.builtin.command:
        argv: [systemd-run, --quiet, --collect, --on-active=60, --unit=holdfast-keepalived-back, systemctl, start, keepalived.service]
      changed_when: true

    - name: Stop keepalived
      ansible.builtin.systemd_service:
        name: keepalived.service
        state: stopped

- name: Restart keepalived
  when: inventory_hostname == __balancer
  block:
    - name: Restart keepalived
      ansible.builtin.systemd_service:
        name: keepalived.service
        state: restarted

    - name: Wait for the host to reacquire the virtual IP
      holdfast.persistence._status:
        query: host
      register: __balancer_addresses
      until: cluster_plan.vip in __balancer_addresses.addresses
      retries: 30
      delay: 1
      when: __balancer in __balancer_update.holders

- name: Start keepalived on the other load balancers
  when: inventory_hostname != __balancer and __balancer in __balancer_update.holders
  block:
    - name: Start keepalived
      ansible.builtin.systemd_service:
        name: keepalived.service
        state: started

    - name: Cancel the keepalived restart timer
      ansible.builtin.systemd_service:
        name: holdfast-keepalived-back.timer
        state: stopped
