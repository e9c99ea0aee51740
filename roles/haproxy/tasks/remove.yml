---
# SPDX-License-Identifier: Apache-2.0
- name: remove | Stop the load balancer services and delete the configuration
  holdfast.persistence._service:
    # Stop keepalived first, so that the virtual IP moves to another balancer before HAProxy stops.
    absent_units: [keepalived.service, haproxy.service]
    absent_paths:
      - /etc/keepalived/vip
      - /etc/keepalived/vip-command
      - /etc/systemd/system/holdfast-vip.service
      - /etc/keepalived/keepalived.conf
      - /etc/systemd/system/keepalived.service.d/holdfast.conf
      - /etc/systemd/system/keepalived.service.d/sandbox.conf
      - /etc/systemd/system/haproxy.service.d/sandbox.conf
      - /run/keepalived-interface.conf
      - /etc/haproxy/haproxy.cfg
      - /etc/haproxy/hold.lua
      - /etc/haproxy/delay.lua
      - /etc/haproxy/checks.lua
      - /etc/haproxy/valkey.lua
      - /etc/haproxy/sentinel.map
