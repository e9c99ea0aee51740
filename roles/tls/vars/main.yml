---
# SPDX-License-Identifier: Apache-2.0
__tls_names: ["{{ inventory_hostname }}", "{{ cluster_address }}", localhost, 127.0.0.1, "::1"]
# Clients come under these as well.
__tls_public_names: "{{ __tls_names + ([cluster_vip] if cluster_vip else []) + tls_extra_names }}"
# HAProxy passes the connections to PostgreSQL through unopened: the balancers' names are PostgreSQL's too.
__tls_balancers: "{{ cluster_groups.balancer }}"
__tls_balancer_names: "{{ __tls_balancers + (__tls_balancers | map('extract', cluster_addresses) | list) }}"

__tls_certificates: >-
  {{ (__tls_etcd if 'etcd' in group_names else [])
     + (__tls_etcd_client if 'etcd' in group_names or 'postgresql' in group_names else [])
     + (__tls_postgresql if 'postgresql' in group_names else [])
     + (__tls_balancer if 'balancer' in group_names else [])
     + (__tls_valkey if 'valkey' in group_names else [])
     + (__tls_backup if 'backup' in group_names else [])
     + (__tls_monitoring if tls_monitoring else [])
     + (__tls_exporter if cluster_monitoring else [])
     + (__tls_scraper if monitoring_export_dir | default('') and inventory_hostname == cluster_hosts | first else [])
     + (__tls_pgbackrest if cluster_archiving and group_names | intersect(['postgresql', 'backup']) | length > 0 else []) }}
__tls_etcd:
  - service: etcd
    common_name: "{{ inventory_hostname }}"
    # The former address as well, while renumber.yml carries the members to new ones. The last name is what members of etcd demand of each other.
    names: "{{ __tls_names + __renumber_names | default([]) + (['etcd-peer'] if tls_provider == 'internal' else []) }}"
    owner: etcd
# Without a common name: etcd's JSON gateway refuses certificates that carry one when authentication is on.
__tls_etcd_client:
  - {service: etcd-client, usages: [client], owner: "{{ 'postgres' if 'postgresql' in group_names else 'root' }}"}
__tls_postgresql:
  - service: postgresql
    common_name: "{{ inventory_hostname }}"
    names: "{{ __tls_public_names + __tls_balancer_names }}"
    owner: postgres
  # Users of PostgreSQL who come in with a certificate of their own name alone.
  - {service: replicator, common_name: replicator, usages: [client], owner: postgres}
  - {service: rewinder, common_name: rewinder, usages: [client], owner: postgres}
__tls_balancer:
  - {service: pgbouncer, common_name: "{{ inventory_hostname }}", names: "{{ __tls_public_names }}", owner: "{{ cluster_pgbouncer_runs_as }}"}
  - {service: haproxy, common_name: "{{ inventory_hostname }}", names: "{{ __tls_public_names }}"}
__tls_valkey:
  - {service: valkey, common_name: "{{ inventory_hostname }}", names: "{{ __tls_public_names }}", owner: valkey}
# What backs up comes as a client of PostgreSQL, Patroni and Valkey.
__tls_backup:
  - {service: backup, common_name: "backup-{{ inventory_hostname }}", usages: [client], owner: holdfast-backup}
  - {service: dumper, common_name: dumper, usages: [client], owner: holdfast-backup}
# What scrapes etcd, Patroni and the exporters; Prometheus and Alertmanager show the same.
__tls_monitoring:
  - service: monitoring
    common_name: "monitoring-{{ inventory_hostname }}"
    names: "{{ __tls_names }}"
    owner: "{{ 'prometheus' if 'monitoring' in group_names else 'root' }}"
__tls_exporter:
  - {service: exporter, common_name: "{{ inventory_hostname }}", names: "{{ __tls_names }}", owner: prometheus}
# For a Prometheus elsewhere: the controller copies it into monitoring_export_dir.
__tls_scraper:
  - {service: scraper, common_name: monitoring-elsewhere, usages: [client]}
# pgBackRest authorises by common name, which no other service of the host has, and looks for addresses among the DNS names.
__tls_pgbackrest:
  - service: pgbackrest
    common_name: "pgbackrest-{{ inventory_hostname }}"
    names: "{{ __tls_names + ['dns:' ~ cluster_address] }}"
    owner: postgres

# Servers of the host, each with the certificate that it shows.
__tls_endpoints: >-
  {{ (__tls_etcd_endpoints if 'etcd' in group_names else [])
     + (__tls_postgresql_endpoints if 'postgresql' in group_names else [])
     + (__tls_balancer_endpoints if 'balancer' in group_names else [])
     + (__tls_valkey_endpoints if 'valkey' in group_names else [])
     + (__tls_pgbackrest_endpoints
        if cluster_archiving and group_names | intersect(['postgresql', 'backup']) | length > 0 else [])
     + (__tls_exporter_endpoints if cluster_monitoring else [])
     + (__tls_monitoring_endpoints if 'monitoring' in group_names else []) }}
__tls_etcd_endpoints:
  - {name: etcd, address: "{{ cluster_address }}", port: "{{ cluster_ports.etcd_client }}", certificate: "{{ cluster_tls_dir }}/etcd.pem"}
  - {name: etcd's peers, address: "{{ cluster_address }}", port: "{{ cluster_ports.etcd_peer }}", certificate: "{{ cluster_tls_dir }}/etcd.pem"}
__tls_postgresql_endpoints:
  - name: PostgreSQL
    address: "{{ cluster_address }}"
    port: "{{ cluster_ports.postgresql }}"
    certificate: "{{ cluster_tls_dir }}/postgresql.pem"
    protocol: postgresql
    clients: true
  - name: Patroni
    address: "{{ cluster_address }}"
    port: "{{ cluster_ports.patroni }}"
    certificate: "{{ cluster_tls_dir }}/postgresql.pem"
__tls_balancer_endpoints:
  - name: PgBouncer
    address: "{{ cluster_address }}"
    port: "{{ cluster_ports.pgbouncer }}"
    certificate: "{{ cluster_tls_dir }}/pgbouncer.pem"
    protocol: postgresql
    demands: "{{ pgbouncer_client_certificates | default(true) }}"
    clients: true
  - name: HAProxy's statistics
    address: "{{ cluster_address }}"
    port: "{{ cluster_ports.haproxy_statistics }}"
    certificate: "{{ cluster_tls_dir }}/haproxy.pem"
    clients: true
__tls_valkey_endpoints: >-
  {%- set found = [] -%}
  {%- for instance in valkey_instances | default([{'port': 7001}, {'port': 7002}]) -%}
  {%- for name, port in [('Valkey', instance.port | int), ('Valkey bus', instance.port | int + 10000)] -%}
  {%- set _ = found.append({'name': name, 'address': cluster_address, 'port': port, 'certificate': cluster_tls_dir ~ '/valkey.pem',
                            'clients': valkey_client_certificates | default(false)}) -%}
  {%- endfor -%}
  {%- endfor -%}
  {{ found }}
__tls_pgbackrest_endpoints:
  - name: pgBackRest
    address: "{{ cluster_address }}"
    port: "{{ cluster_ports.pgbackrest }}"
    certificate: "{{ cluster_tls_dir }}/pgbackrest.pem"
__tls_exporter_endpoints:
  - name: node exporter
    address: "{{ cluster_address }}"
    port: "{{ cluster_ports.node_exporter }}"
    certificate: "{{ cluster_tls_dir }}/exporter.pem"
__tls_monitoring_endpoints:
  - name: Prometheus
    address: "{{ cluster_address }}"
    port: "{{ cluster_ports.prometheus }}"
    certificate: "{{ cluster_tls_dir }}/monitoring.pem"
  - name: Alertmanager
    address: "{{ cluster_address }}"
    port: "{{ cluster_ports.alertmanager }}"
    certificate: "{{ cluster_tls_dir }}/monitoring.pem"
