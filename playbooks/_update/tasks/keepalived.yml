---
# SPDX-License-Identifier: Apache-2.0
# The virtual address comes back to the host that had it, so that its clients' connections live on: nobody else may take it meanwhile.
# A timer on each host brings keepalived back should this playbook be killed here.
- name: Keep the others from taking the address
  when: inventory_hostname != __balancer and __balancer in __balancer_update.holders
  block:
    - name: Set a timer that starts keepalived again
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

    - name: Wait until the host holds the address again
      holdfast.persistence._status:
        query: host
      register: __balancer_addresses
      until: cluster_plan.vip in __balancer_addresses.addresses
      retries: 30
      delay: 1
      when: __balancer in __balancer_update.holders

- name: Start keepalived on the other balancers
  when: inventory_hostname != __balancer and __balancer in __balancer_update.holders
  block:
    - name: Start keepalived
      ansible.builtin.systemd_service:
        name: keepalived.service
        state: started

    - name: Take the timer away
      ansible.builtin.systemd_service:
        name: holdfast-keepalived-back.timer
        state: stopped
