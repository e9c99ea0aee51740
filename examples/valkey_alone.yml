---
# SPDX-License-Identifier: Apache-2.0
# A Valkey-only session store on three hosts with two instances each.
# Sessions must survive a host failure but may be evicted, so a full instance drops the least recently used keys.
all:
  vars:
    ansible_user: root
    cluster_name: sessions
    valkey_instances:
      - port: 7001
      - port: 7002
    valkey_maxmemory_policy: allkeys-lru
    valkey_users:
      - name: web
        # Allow all data commands, but only on session keys.
        rules: "~session:* resetchannels +@all -@admin -@dangerous"
  children:
    valkey:
      hosts:
        cache1: {ansible_host: 192.0.2.21}
        cache2: {ansible_host: 192.0.2.22}
        cache3: {ansible_host: 192.0.2.23}
