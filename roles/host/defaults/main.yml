---
# SPDX-License-Identifier: Apache-2.0
# Packages. The packages for each inventory group are defined in the cluster role.
host_package_source: distribution
host_allow_untested_os: false
host_packages_extra: []
host_valkey_suite: ""
host_prevent_restarts: true

# Kernel parameters. Values that cannot be applied cause a warning, but all are persisted for the next boot.
host_sysctl:
  vm.swappiness: 10
  vm.dirty_background_ratio: 3
  vm.dirty_ratio: 10
  net.ipv4.tcp_keepalive_time: 60
  net.ipv4.tcp_keepalive_intvl: 10
  net.ipv4.tcp_keepalive_probes: 6
host_sysctl_valkey:
  vm.overcommit_memory: 1
host_sysctl_extra: {}
host_transparent_hugepages: madvise
host_reserve_huge_pages: true

# The journal's maximum size in MiB. 0 leaves journald's configuration alone.
host_journal_size: 0

# Time synchronization.
host_time_sync: true
host_time_servers: []

# Firewall.
host_internal_ports: auto
host_firewall: false
host_firewall_clients: []
host_firewall_management: [0.0.0.0/0, "::/0"]
host_firewall_management_ports: [22]
host_firewall_open: []
