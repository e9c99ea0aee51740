---
# SPDX-License-Identifier: Apache-2.0
haproxy_listen_address: "*"
haproxy_max_connections: 4000
haproxy_source_max_connections: "{{ haproxy_max_connections | int // 2 }}"
haproxy_member_max_connections: 0
haproxy_read_only_max_lag: 16MB
haproxy_read_only_max_delay: 15
haproxy_read_only_fallback: true
haproxy_synchronous_check: ""
haproxy_hard_stop_after: 1800
haproxy_log_level: notice
haproxy_liveness_port: 5009

haproxy_vip_command: []
haproxy_vip_router_id: 51
haproxy_vip_preempt: false
haproxy_vip_advert_interval: 0.5
