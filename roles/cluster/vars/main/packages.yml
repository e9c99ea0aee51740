---
# SPDX-License-Identifier: Apache-2.0
# Which of the platform's lists of packages a host needs: those of its groups, and those of optional features where they are declared.
# Preflight asks for the same, before any role has run, so nothing here needs more of a host than its release.
cluster_package_sets: >-
  {{ ['common']
     + (['etcd', 'postgresql', 'balancer', 'valkey', 'backup'] | select('in', group_names))
     + (['virtual_address'] if 'balancer' in group_names and cluster_vip | length > 0 else [])
     + (['pgbackrest'] if cluster_archiving and group_names | intersect(['postgresql', 'backup']) | length > 0 else [])
     + (['backup_postgresql'] if 'backup' in group_names and groups['postgresql'] | default([]) | length > 0 else [])
     + (['backup_valkey'] if 'backup' in group_names and groups['valkey'] | default([]) | length > 0 else [])
     + (['offsite'] if 'backup' in group_names and backup_offsite | default([]) | length > 0 else [])
     + (['encrypted_archives'] if 'backup' in group_names and backup_jobs | default([]) | selectattr('options.recipients', 'defined') | list else [])
     + (['exporters'] if cluster_monitoring else [])
     + (['exporters_postgresql'] if cluster_monitoring and 'postgresql' in group_names else [])
     + (['exporters_valkey'] if cluster_monitoring and 'valkey' in group_names else [])
     + (['monitoring'] if 'monitoring' in group_names else [])
     + (['time'] if host_time_sync | default(true) else [])
     + (['firewall'] if host_firewall | default(false) or host_internal_ports | default('auto') != 'open' else []) }}
cluster_packages: >-
  {{ (cluster_package_sets | map('extract', cluster_platform.packages) | flatten + host_packages_extra | default([])) | unique }}
