---
# SPDX-License-Identifier: Apache-2.0
# What other hosts' instances are where the inventory does not say: a role's defaults are no part of hostvars.
__valkey_default_instances:
  - port: 7001
  - port: 7002

# Members: what stays, and what leaves with its slots given to the others. In the inventory's order, which set filters lose.
__valkey_staying: "{{ groups['valkey'] | reject('in', valkey_leaving_hosts + valkey_dead_hosts) }}"
__valkey_nodes: "{{ __valkey_staying | holdfast.persistence.valkey_nodes(hostvars, __valkey_default_instances) }}"
__valkey_leaving: >-
  {{ groups['valkey'] | select('in', valkey_leaving_hosts) | holdfast.persistence.valkey_nodes(hostvars, __valkey_default_instances)
     | map('combine', {'state': 'absent'}) }}

# A rolling restart: what waits, in which order, and what must not be found before it continues.
__valkey_waiting: >-
  {%- set found = {} -%}
  {%- for host in __valkey_staying if hostvars[host].__valkey_configured is defined -%}
  {%- set _ = found.update({host: hostvars[host].__valkey_configured.instances | default([])}) -%}
  {%- endfor -%}
  {{ found }}
__valkey_restart_steps: >-
  {{ (__valkey_cluster.nodes | default([])) | holdfast.persistence.valkey_restart_order(__valkey_waiting) }}
__valkey_newer_program: "{{ __valkey_restart_steps | map(attribute='why') | flatten is contains('program') }}"
__valkey_unhealthy:
  - node_unreachable
  - node_outside
  - node_failed
  - node_suspected
  - topology_disagreement
  - slots_uncovered
  - slots_two_owners
  - slots_open
  - primaries_too_few
  - replicas_missing
  - replica_link_down
  - replica_lag

__valkey_ports: "{{ valkey_instances | map(attribute='port') }}"

# Debian's package enables an instance of its own on port 6379.
__valkey_foreign_unit: valkey-server.service
__valkey_units: "{{ [__valkey_foreign_unit] + (__valkey_ports | map('regex_replace', '^(.*)$', 'valkey-server@\\1.service')) }}"

# The administrator's password before and after the current one, while it rotates.
__valkey_rotating_admin: >-
  {{ query('ansible.builtin.file', *query('ansible.builtin.fileglob', cluster_secrets_dir ~ '/valkey_admin.next',
                                           cluster_secrets_dir ~ '/valkey_admin.previous')) }}
# Names of the secrets that rotate.
__valkey_secrets: >-
  {{ ['valkey_admin', 'valkey_replication', 'valkey_respread']
     + (['valkey_monitor', 'valkey_watcher'] if cluster_monitoring else [])
     + (['valkey_backup'] if groups['backup'] | default([]) | length > 0 else [])
     + (cluster_declared.valkey_users | rejectattr('password', 'defined') | map(attribute='name') | map('regex_replace', '^', 'valkey_user_')) }}

# What spreads primaries over hosts without a controller. It may see the cluster and let a replica take over, no more.
__valkey_respread_user: respread
__valkey_respread_password: "{{ lookup('holdfast.persistence.secret', 'valkey_respread', dir=cluster_secrets_dir) }}"
__valkey_own_programs:
  - name: valkey-respread
    state: "{{ 'present' if valkey_respread else 'absent' }}"
    user: valkey
    sensitive: true
    settings:
      username: "{{ __valkey_respread_user }}"
      password: "{{ __valkey_respread_password }}"
      replicas: "{{ valkey_replicas | int }}"
      quiet: "{{ valkey_respread_after | int }}"
      sockets: "{{ __valkey_ports | map('regex_replace', '^(.*)$', '/run/valkey-\\1/valkey.sock') }}"
      nodes: "{{ __valkey_nodes }}"
  - name: valkey-yield
    files:
      - path: /etc/systemd/system/valkey-server@.service.d/holdfast.conf
        content: |
          # Written by Ansible (holdfast.persistence.valkey), on top of Debian's unit.
          [Service]
          # A primary that was killed lets its replica take over, which has the last writes.
          ExecStartPre={{ __valkey_yield }} starting /etc/valkey/valkey-%i.conf
          ExecStopPost={{ __valkey_yield }} stopped /etc/valkey/valkey-%i.conf
          # That wait has a bound of its own, and loading takes as long as the data need.
          TimeoutStartSec=infinity
# "-": a server has to start even if the program is damaged. "+": the sandbox of the unit lets no other program run.
__valkey_yield: >-
  -+/usr/bin/setpriv --reuid valkey --regid valkey --init-groups --no-new-privs
  /usr/bin/python3 -I /usr/local/lib/holdfast/programs/valkey-yield

# The exporter gets no settings: among them is the password of replication. Root's own program judges two of them.
__valkey_monitor_rules: >-
  resetchannels -@all +ping +info +cluster|info +cluster|nodes +client|setname +client|setinfo +slowlog|len +latency|latest +latency|histogram
__valkey_watcher_rules: >-
  resetchannels -@all +ping +info +cluster|info +cluster|nodes +cluster|countkeysinslot +select +function|list +config|get +client|setinfo

# What a backup needs: a replica's stream, a pause of writes, and to read a few keys as clients see them.
__valkey_backup_user: backup
__valkey_backup_rules: >-
  ~* resetchannels -@all +psync +replconf +ping
  +info +cluster|nodes +client|pause +client|unpause +client|setinfo +acl|list +config|get
  +select +randomkey +type +memory|usage +dump +pexpiretime +get +lrange +smembers +hgetall +zrange +xrange
