---
# SPDX-License-Identifier: Apache-2.0
- name: Configure and start HAProxy (and keepalived if a virtual IP is set)
  holdfast.persistence._service:
    files:
      - {path: /etc/haproxy/hold.lua, src: hold.lua}
      - {path: /etc/haproxy/delay.lua, src: delay.lua}
      - {path: /etc/haproxy/checks.lua, src: checks.lua}
      - {path: /etc/haproxy/valkey.lua, src: valkey.lua, only_if: &valkey "{{ cluster_plan.haproxy.valkey_nodes | length > 0 }}"}
      - path: /etc/haproxy/sentinel.map
        lines: ["password {{ lookup('holdfast.persistence._secret_value', cluster_plan.haproxy.sentinel_password) | to_json(ensure_ascii=false) }}"]
        mode: "0600"
        sensitive: true
        only_if: *valkey
      - {path: /etc/haproxy/haproxy.cfg, template: haproxy.cfg.j2, validate: [haproxy, -c, -f, "%s"]}
      - {path: /etc/systemd/system/haproxy.service.d/sandbox.conf, template: haproxy.sandbox.conf.j2}
      - {path: /etc/keepalived/vip, template: vip.j2, mode: "0755", only_if: &vip "{{ cluster_plan.vip | length > 0 }}"}
      - {path: /etc/keepalived/keepalived.conf, template: keepalived.conf.j2, only_if: *vip}
      - {path: /etc/systemd/system/keepalived.service.d/holdfast.conf, template: keepalived.service.conf.j2, only_if: *vip}
      - {path: /etc/systemd/system/keepalived.service.d/sandbox.conf, template: keepalived.sandbox.conf.j2, only_if: *vip}
      - {path: /etc/systemd/system/holdfast-vip.service, template: holdfast-vip.service.j2, only_if: &hook "{{ cluster_plan.haproxy.has_vip_command }}"}
      - path: /etc/keepalived/vip-command
        lines: ["exec {{ lookup('holdfast.persistence._secret_value', cluster_plan.haproxy.vip_command) | map('quote') | join(' ') }}"]
        mode: "0600"
        sensitive: true
        only_if: *hook
    programs: "{{ cluster_plan.haproxy.programs }}"
    absent_paths: "{{ [] if cluster_plan.haproxy.has_vip_command else ['/etc/systemd/system/holdfast-vip.service', '/etc/keepalived/vip-command'] }}"
    units:
      - name: haproxy.service
        enabled: true
        # After a reload the old worker keeps its connections. A restart would close them.
        reload_on:
          - /etc/haproxy/haproxy.cfg
          - /etc/haproxy/hold.lua
          - /etc/haproxy/delay.lua
          - /etc/haproxy/checks.lua
          - /etc/haproxy/valkey.lua
          - /etc/haproxy/sentinel.map
          - "{{ cluster_plan.tls_dir }}/haproxy.pem"
          - "{{ cluster_plan.ca_cert }}"
          - "{{ cluster_plan.tls_dir }}/both-ca.crt"
          - "{{ cluster_plan.tls_dir }}/revoked.crl"
      - name: keepalived.service
        enabled: true
        restart_on: [/etc/systemd/system/keepalived.service.d/holdfast.conf]
        reload_on: [/etc/keepalived/keepalived.conf]
        defer: [start, restart, reload]
        only_if: *vip
  register: __haproxy_configured

- name: Finish unless keepalived must be started, reloaded or restarted
  ansible.builtin.meta: end_role
  when: __haproxy_configured.deferred | length == 0

# This keeps another host available to take over the virtual IP.
- name: Restart or reload keepalived on one host at a time
  holdfast.persistence._service:
    units: "{{ __haproxy_configured.deferred }}"
  throttle: 1
  when: __haproxy_configured.units['keepalived.service'].state == 'active'

# A new balancer receives no advertisements until the others list it as a peer, and would take the address from its holder.
- name: Start keepalived
  holdfast.persistence._service:
    units: "{{ __haproxy_configured.deferred }}"
  when: __haproxy_configured.units['keepalived.service'].state != 'active'
