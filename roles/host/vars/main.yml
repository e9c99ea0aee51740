---
# SPDX-License-Identifier: Apache-2.0
__host_sysctl: "{{ host_sysctl | combine(host_sysctl_valkey if 'valkey' in group_names else {}, host_sysctl_extra) }}"
__host_hugepage_settings: >-
  {{ {} if host_transparent_hugepages == 'unchanged'
     else {'/sys/kernel/mm/transparent_hugepage/enabled': host_transparent_hugepages} }}

# Written before the packages come: no package owns one of these names.
__host_files: >-
  {{ (__host_firewall_files if __host_has_rules else [])
     + __host_kernel_files
     + (__host_postgresql_files if group_names | intersect(['postgresql', 'backup']) | length > 0 else [])
     + (__host_exporter_files if cluster_monitoring else []) }}
# The firewall's rules come first, so that a killed first run leaves them behind: a tier with marks of this role and without rules that close
# the internal ports stood before.
__host_marks: [/etc/holdfast/firewall.nft, /etc/sysctl.d/60-holdfast.conf]
__host_closing: policy accept|stay closed without host_firewall
__host_marked: "{{ ansible_play_hosts_all | map('extract', hostvars) | map(attribute='__host_found.stdout_lines', default=[]) | flatten }}"
# With --limit a new host of a standing cluster would look like a new cluster.
__host_outside: "{{ cluster_groups.all | difference(groups.standalone | default([]) + groups.application | default([]) + ansible_play_hosts_all) }}"
# Rules that were written for host_firewall alone do not close anything by themselves when it is taken back.
__host_closed_before: "{{ __host_marked | reject('search', ':0$') | length > 0 }}"
__host_closes: "{{ host_internal_ports == 'closed'
  or (host_internal_ports == 'auto' and (__host_closed_before or (__host_marked + __host_outside) | length == 0)) }}"
__host_has_rules: "{{ host_firewall or __host_closes }}"
__host_management_ports: "{{ (host_firewall_management_ports + [ansible_port | default(22, true)]) | map('int') | unique }}"
__host_kernel_files:
  - path: /etc/sysctl.d/60-holdfast.conf
    content: "{{ lookup('ansible.builtin.template', 'sysctl.conf.j2') }}"
  - path: /etc/tmpfiles.d/holdfast-hugepages.conf
    content: "{{ lookup('ansible.builtin.template', 'hugepages.conf.j2') }}"
__host_postgresql_files:
  - path: /etc/postgresql-common/createcluster.d/holdfast.conf
    content: "{{ lookup('ansible.builtin.template', 'createcluster.conf.j2') }}"
# Packages enable these units, and after an interrupted run and a boot they would listen in plain HTTP: they wait for their TLS settings.
__host_exporter_files: >-
  {%- set found = [] -%}
  {%- for unit in ['prometheus', 'prometheus-alertmanager', 'prometheus-node-exporter', 'prometheus-postgres-exporter', 'prometheus-redis-exporter'] -%}
  {%- set _ = found.append({'path': '/etc/systemd/system/' ~ unit ~ '.service.d/holdfast-tls.conf',
                            'content': '[Unit]\nConditionPathExists=/etc/holdfast/web.yml\n'}) -%}
  {%- endfor -%}
  {{ found }}
__host_firewall_files:
  - path: "{{ __host_firewall_rules }}"
    content: "{{ lookup('ansible.builtin.template', 'firewall.nft.j2') }}"
  - path: "{{ __host_firewall_unit }}"
    content: "{{ lookup('ansible.builtin.template', 'holdfast-firewall.service.j2') }}"
  - path: "{{ __host_firewall_stands }}"
    content: "{{ lookup('ansible.builtin.file', 'firewall-stands', rstrip=false) }}"
    mode: "0755"
  - path: "{{ __host_firewall_back }}"
    content: "{{ lookup('ansible.builtin.file', 'firewall-back', rstrip=false) }}"
    mode: "0755"

__host_restart_files:
  - path: /etc/needrestart/conf.d/holdfast.conf
    content: "{{ lookup('ansible.builtin.template', 'needrestart.conf.j2') }}"
__host_policy_files:
  - path: /usr/sbin/policy-rc.d
    content: "{{ lookup('ansible.builtin.template', 'policy-rc.d.j2') }}"
    mode: "0755"

# What the removal of the host's role deletes.
__host_removed:
  - /etc/needrestart/conf.d/holdfast.conf
  - /etc/holdfast
  - /usr/local/lib/holdfast
  - "{{ __host_firewall_unit }}"
  - /etc/sysctl.d/60-holdfast.conf
  - /etc/tmpfiles.d/holdfast-hugepages.conf
  - /etc/postgresql-common/createcluster.d/holdfast.conf
  - /etc/apt/sources.list.d/holdfast-backports.sources
  - /etc/apt/preferences.d/holdfast-backports
  - /run/holdfast
  - "{{ __host_firewall_kept }}"
  - /var/lib/holdfast/settled.json

__host_firewall_rules: /etc/holdfast/firewall.nft
__host_firewall_unit: /etc/systemd/system/holdfast-firewall.service
__host_firewall_stands: /usr/local/lib/holdfast/firewall-stands
__host_firewall_back: /usr/local/lib/holdfast/firewall-back
__host_firewall_kept: /run/holdfast-firewall-before.nft
