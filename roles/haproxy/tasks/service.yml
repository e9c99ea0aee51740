---
# SPDX-License-Identifier: Apache-2.0
- name: Service | Run HAProxy
  holdfast.persistence.unit:
    name: haproxy.service
    enabled: true
    # A new worker takes the connections that come, the old one keeps its own: a restart would cut them.
    reload_on:
      - /etc/haproxy/haproxy.cfg
      - /etc/haproxy/hold.lua
      - "{{ cluster_tls_dir }}/haproxy.pem"
      - "{{ cluster_tls_dir }}/ca.crt"
      - "{{ cluster_tls_dir }}/both-ca.crt"
      - "{{ cluster_tls_dir }}/revoked.crl"
    pending: "{{ __haproxy_written.changed_paths }}"

# One after the other, so that there is always another host that can have the virtual address.
- name: Service | Run keepalived
  holdfast.persistence.unit:
    name: keepalived.service
    enabled: true
    restart_on: [/etc/systemd/system/keepalived.service.d/holdfast.conf]
    reload_on: [/etc/keepalived/keepalived.conf]
    pending: "{{ __haproxy_written.changed_paths }}"
  throttle: 1
  when: cluster_vip | length > 0
