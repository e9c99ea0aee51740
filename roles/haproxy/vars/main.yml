---
# SPDX-License-Identifier: Apache-2.0
__haproxy_timing: "{{ cluster_timings[haproxy_timing].haproxy }}"

# One listener and one set of members each. The primary is looked for at full speed; who is a replica changes less often, and every look
# costs Patroni a TLS handshake. body: what has to be in the answer to a check, beside its status 200.
__haproxy_tiers:
  - name: read_write
    comment: Read-write, to the primary.
    port: "{{ cluster_ports.haproxy_read_write }}"
    check: /primary
    body: '"\"postmaster_start_time\".*\"role\": *\"(primary|master)\""'
    balance: first
    inter: "{{ __haproxy_timing.inter }}"
    downinter: "{{ __haproxy_timing.downinter }}"
  - name: read_only
    comment: Read-only, to replicas that are at most {{ haproxy_read_only_max_lag }} behind.
    port: "{{ cluster_ports.haproxy_read_only }}"
    check: /replica?lag={{ haproxy_read_only_max_lag }}
    body: ""
    balance: leastconn
    inter: "{{ __haproxy_timing.inter * 2 }}"
    downinter: "{{ __haproxy_timing.inter }}"
  - name: synchronous
    comment: Read-only, to the replicas that Patroni counts as synchronous.
    port: "{{ cluster_ports.haproxy_synchronous }}"
    check: "{{ haproxy_synchronous_check }}"
    body: ""
    balance: leastconn
    inter: "{{ __haproxy_timing.inter * 2 }}"
    downinter: "{{ __haproxy_timing.inter }}"
# A connection counts before it has shown a certificate.
__haproxy_statistics_connections: 100

__haproxy_files:
  - path: /etc/haproxy/hold.lua
    content: "{{ lookup('ansible.builtin.file', 'hold.lua', rstrip=false) }}"
  - path: /etc/haproxy/haproxy.cfg
    content: "{{ lookup('ansible.builtin.template', 'haproxy.cfg.j2') }}"
    validate: [haproxy, -c, -f, "%s"]
  - path: /etc/systemd/system/haproxy.service.d/sandbox.conf
    content: "{{ lookup('ansible.builtin.template', 'haproxy.sandbox.conf.j2') }}"
__haproxy_vip_files:
  - path: /etc/keepalived/vip
    content: "{{ lookup('ansible.builtin.template', 'vip.j2') }}"
    mode: "0755"
  - path: /etc/keepalived/keepalived.conf
    content: "{{ lookup('ansible.builtin.template', 'keepalived.conf.j2') }}"
  - path: /etc/systemd/system/keepalived.service.d/holdfast.conf
    content: "{{ lookup('ansible.builtin.template', 'keepalived.service.conf.j2') }}"
  - path: /etc/systemd/system/keepalived.service.d/sandbox.conf
    content: "{{ lookup('ansible.builtin.template', 'keepalived.sandbox.conf.j2') }}"
