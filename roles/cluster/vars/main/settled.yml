---
# SPDX-License-Identifier: Apache-2.0
# What the module settled looks at on a host. Its action evaluates this with the variables of all roles, as the preflight does, and so in a run
# that goes into no tier no role is asked for anything.
cluster_settled:
  secrets: "{{ cluster_secrets_dir }}"
  certificates: "{{ tls_folder }}"
  exports: "{{ monitoring_export_dir }}"
  renew_days: "{{ tls_renew_days if tls_provider == 'internal' else 0 }}"
  packages: "{{ cluster_packages }}"
  # What a run tells each time is told each time.
  open: "{{ ['applications are gone from the inventory: ' ~ __cluster_retired | join(', ')] if __cluster_retired | length > 0 else [] }}"
  # The first host of a group tells of its whole cluster.
  engines:
    postgresql: "{{ {'port': cluster_ports.postgresql, 'databases': cluster_declared.patroni_databases} if 'postgresql' in group_names else none }}"
    patroni: "{{ cluster_patroni_connection | combine(__cluster_members) if 'postgresql' in group_names else none }}"
    etcd: "{{ cluster_etcd_connection | combine(__cluster_etcd) if inventory_hostname == cluster_groups.etcd | first | default('') else none }}"
    valkey: "{{ cluster_valkey_connection | combine({'ports': __valkey_ports}) if 'valkey' in group_names else none }}"
    valkey_cluster: "{{ cluster_valkey_connection | combine(__cluster_valkey)
      if inventory_hostname == cluster_groups.valkey | first | default('') else none }}"
    pgbackrest: "{{ {'stanza': cluster_name, 'repositories': __pgbackrest_own}
      if cluster_archiving and group_names | intersect(['backup', 'postgresql']) and __pgbackrest_own else none }}"
__cluster_members:
  members: "{{ cluster_groups.postgresql }}"
  follows: "{{ patroni_standby_cluster | length > 0 }}"
__cluster_etcd:
  members: "{{ cluster_groups.etcd }}"
  users: "{{ etcd_users + __etcd_rotating_users }}"
  absent_users: "{{ [] if __etcd_keep_rotating else ['patroni-rotating'] }}"
  rules: "{{ __etcd_unhealthy }}"
__cluster_valkey:
  nodes: "{{ __valkey_nodes + __valkey_leaving }}"
  replicas: "{{ valkey_replicas }}"
