---
# SPDX-License-Identifier: Apache-2.0
# Without a virtual IP, keepalived may serve something else on this host.
- name: remove | Check whether this role has configured keepalived
  ansible.builtin.stat:
    path: /etc/keepalived/vip
  register: __haproxy_vip_script

# Stop keepalived first, so that the virtual IP moves to another balancer before HAProxy stops.
- name: remove | Stop keepalived and delete the configuration
  holdfast.persistence._service:
    absent_units: [keepalived.service]
    absent_paths:
      - /etc/keepalived/vip-command
      - /etc/systemd/system/holdfast-vip.service
      - /etc/keepalived/keepalived.conf
      - /etc/systemd/system/keepalived.service.d/holdfast.conf
      - /etc/systemd/system/keepalived.service.d/sandbox.conf
      - /run/keepalived-interface.conf
      - /etc/keepalived/vip
  when: __haproxy_vip_script.stat.exists

- name: remove | Stop HAProxy and delete the configuration
  holdfast.persistence._service:
    programs: [{name: vip-probe, state: absent}]
    absent_units: [haproxy.service]
    absent_paths:
      - /etc/systemd/system/haproxy.service.d/sandbox.conf
      - /etc/haproxy/haproxy.cfg
      - /etc/haproxy/hold.lua
      - /etc/haproxy/delay.lua
      - /etc/haproxy/checks.lua
      - /etc/haproxy/valkey.lua
      - /etc/haproxy/sentinel.map
