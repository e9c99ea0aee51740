---
# SPDX-License-Identifier: Apache-2.0
# Whom exporters and the monitoring hosts trust, and what each shows.
__monitoring_ca: "{{ cluster_tls_dir }}/ca.crt"
# What templates that are rendered several times are told; these are the first ones.
__monitoring_pem: exporter.pem
__monitoring_files: "{{ cluster_tls_dir }}/"
__monitoring_port: 7001
__monitoring_textfiles: /var/lib/prometheus/node-exporter
__monitoring_folder: /etc/prometheus/holdfast
__monitoring_host: "{{ cluster_address | holdfast.persistence.uri_host }}"
__monitoring_here: "{{ 'monitoring' in group_names }}"

# Ports of the exporters of Valkey's servers, one each.
__monitoring_valkey_ports: >-
  {{ valkey_instances | default([{'port': 7001}, {'port': 7002}]) | map(attribute='port') | map('int') if 'valkey' in group_names else [] }}

# Exporters: the unit, and the drop-in or unit file that makes it ours.
__monitoring_exporters: >-
  {{ [{'unit': 'prometheus-node-exporter.service', 'file': __monitoring_drop_in['node']}]
     + ([{'unit': 'prometheus-postgres-exporter.service', 'file': __monitoring_drop_in['postgres']}] if 'postgresql' in group_names else [])
     + __monitoring_valkey_exporters }}
__monitoring_drop_in:
  node: /etc/systemd/system/prometheus-node-exporter.service.d/holdfast.conf
  postgres: /etc/systemd/system/prometheus-postgres-exporter.service.d/holdfast.conf
__monitoring_valkey_exporters: >-
  {%- set found = [] -%}
  {%- for port in __monitoring_valkey_ports -%}
  {%- set unit = 'valkey-exporter-' ~ port ~ '.service' -%}
  {%- set _ = found.append({'unit': unit, 'file': '/etc/systemd/system/' ~ unit, 'port': port}) -%}
  {%- endfor -%}
  {{ found }}

__monitoring_exporter_files: >-
  {{ __monitoring_common_files
     + (__monitoring_postgresql_files if 'postgresql' in group_names else [])
     + (__monitoring_valkey_files if 'valkey' in group_names else []) }}
__monitoring_common_files:
  - path: /etc/holdfast/web.yml
    content: "{{ lookup('ansible.builtin.template', 'web.yml.j2') }}"
  - path: "{{ __monitoring_drop_in.node }}"
    content: "{{ lookup('ansible.builtin.template', 'node-exporter.conf.j2') }}"
__monitoring_postgresql_files:
  - path: "{{ __monitoring_drop_in.postgres }}"
    content: "{{ lookup('ansible.builtin.template', 'postgres-exporter.conf.j2') }}"
__monitoring_passwords: /etc/holdfast/valkey-exporter.json
__monitoring_valkey_files: >-
  {%- set found = [{'path': __monitoring_passwords, 'owner': 'prometheus', 'mode': '0600', 'sensitive': true,
                    'content': __monitoring_valkey_passwords | to_nice_json(sort_keys=true) ~ '\n'}] -%}
  {%- for exporter in __monitoring_valkey_exporters -%}
  {%- set _ = found.append({'path': exporter.file,
        'content': lookup('ansible.builtin.template', 'valkey-exporter.service.j2', template_vars={'__monitoring_port': exporter.port})}) -%}
  {%- endfor -%}
  {{ found }}
# The exporter gives a password only to the address beside which it stands here.
# That of Debian 12 (1.45) looks for the address without the user, later ones for that with the user.
__monitoring_valkey_passwords: >-
  {{ dict(['rediss://', 'rediss://monitor@'] | product([__monitoring_host ~ ':'], __monitoring_valkey_ports) | map('join')
     | product([cluster_valkey_monitor_password])) }}

# What holdfast-metrics needs of the tiers that this host has part in.
__monitoring_own_programs:
  - name: holdfast-metrics
    state: "{{ 'present' if cluster_monitoring else 'absent' }}"
    sensitive: true
    settings: "{{ __monitoring_settings | combine({'patroni': __monitoring_patroni} if group_names | intersect(['postgresql', 'balancer']) else {},
      {'balancer': __monitoring_balancer} if 'balancer' in group_names else {},
      {'postgresql': __monitoring_postgresql} if 'postgresql' in group_names else {},
      {'fencing': true} if 'postgresql' in group_names and patroni_fencing_command | default([]) else {},
      {'etcd': __monitoring_etcd} if 'etcd' in group_names else {},
      {'valkey': __monitoring_valkey} if 'valkey' in group_names else {},
      {'backup': '/var/lib/holdfast/backup-jobs/findings'} if __monitoring_backups else {}) }}"
  - name: holdfast-check
    state: "{{ 'present' if cluster_monitoring else 'absent' }}"
    command: /usr/local/sbin/holdfast-check
# As the role backup decides where its jobs run: without a host for backups PostgreSQL's hosts do them.
__monitoring_backups: "{{ 'backup' in group_names
  or (groups['backup'] | default([]) | length == 0 and cluster_archiving and 'postgresql' in group_names) }}"
__monitoring_settings:
  host: "{{ inventory_hostname }}"
  cluster: "{{ cluster_name }}"
  file: "{{ __monitoring_textfiles }}/holdfast.prom"
  interval: 10
  units: "{{ cluster_units }}"
  held: "{{ host_hold_restarts | default(true) | bool }}"
  certificates: "{{ cluster_tls_dir }}"
  certificate_days: [30, 7]
  vip: "{{ cluster_vip if 'balancer' in group_names else '' }}"
  timing: "{{ patroni_timing | default('fast') }}"
  declared: "{{ cluster_timings[patroni_timing | default('fast')].patroni | combine(patroni_dynamic_config | default({})) | dict2items
    | selectattr('key', 'in', ['ttl', 'loop_wait', 'retry_timeout']) | items2dict }}"
__monitoring_client_pem: "{{ cluster_tls_dir }}/{{ 'postgresql' if 'postgresql' in group_names else 'exporter' }}.pem"
__monitoring_own_first: "{{ cluster_groups.postgresql | select('equalto', inventory_hostname) | list
  + cluster_groups.postgresql | reject('equalto', inventory_hostname) | list }}"
__monitoring_patroni:
  urls: "{{ __monitoring_own_first | map('extract', cluster_addresses) | map('holdfast.persistence.url', cluster_ports.patroni) }}"
  ca_cert: "{{ __monitoring_ca }}"
  client_cert: "{{ __monitoring_client_pem }}"
__monitoring_balancer:
  haproxy: /run/haproxy/admin.sock
  pgbouncer: "/run/postgresql/.s.PGSQL.{{ cluster_ports.pgbouncer }}"
  routes:
    balancers: "{{ {inventory_hostname: cluster_address} }}"
    members: "{{ dict(cluster_groups.postgresql | zip(cluster_groups.postgresql | map('extract', cluster_addresses))) }}"
    ports:
      read_write: "{{ cluster_ports.haproxy_read_write | int }}"
      read_only: "{{ cluster_ports.haproxy_read_only | int }}"
      synchronous: "{{ cluster_ports.haproxy_synchronous | int }}"
      pools: "{{ cluster_ports.pgbouncer | int }}"
    login_user: pgbouncer
    login_password: "{{ cluster_pgbouncer_password }}"
    login_db: postgres
    settings: []
    timeout: 3
    ca_cert: "{{ __monitoring_ca }}"
    client_cert: "{{ __monitoring_client_pem }}"
__monitoring_postgresql:
  socket: /var/run/postgresql
  port: "{{ cluster_ports.postgresql | int }}"
  # As check.yml asks.
  check:
    members: "{{ dict(cluster_groups.postgresql | zip(cluster_groups.postgresql | map('extract', cluster_addresses)))
      | dict2items(key_name='name', value_name='host') | map('combine', {'port': cluster_ports.postgresql | int}) }}"
    patroni_urls: "{{ cluster_patroni_urls }}"
    synchronous_mode: "{{ __monitoring_modes[patroni_synchronous_mode | default('quorum')] }}"
    login_user: rewinder
    login_password: "{{ cluster_postgresql_rewind_password }}"
    login_db: postgres
    rewinds: true
    ssl_mode: verify-full
    ca_cert: "{{ __monitoring_ca }}"
    client_cert: "{{ cluster_tls_dir }}/rewinder.pem"
    timeout: 5
    settle: 1
__monitoring_modes:
  quorum: "{{ 'quorum' if cluster_platform.patroni.quorum else 'on' }}"
  synchronous: "on"
  asynchronous: "off"
__monitoring_etcd:
  own: "{{ cluster_address | holdfast.persistence.url(cluster_ports.etcd_client) }}"
  quota: "{{ (etcd_quota_mebibytes | default(2048) | int) * 1048576 }}"
  connection: "{{ cluster_etcd_connection }}"
__monitoring_valkey:
  servers: "{{ __monitoring_valkey_ports | zip(__monitoring_valkey_ports | map('regex_replace', '^(.*)$', '/run/valkey-\\1/valkey.sock')) }}"
  nodes: "{{ groups['valkey'] | default([]) | holdfast.persistence.valkey_nodes(hostvars, [{'port': 7001}, {'port': 7002}]) }}"
  replicas: "{{ valkey_replicas | default(1) | int }}"
  username: watcher
  password: "{{ cluster_valkey_watcher_password }}"
  ca_cert: "{{ __monitoring_ca }}"
  client_cert: "{{ cluster_tls_dir }}/valkey.pem"

# The monitoring hosts.
__monitoring_certificate: "{{ cluster_tls_dir }}/monitoring.pem"
__monitoring_server_files:
  - path: "{{ __monitoring_folder }}"
  - path: "{{ __monitoring_folder }}/web.yml"
    content: "{{ lookup('ansible.builtin.template', 'web.yml.j2', template_vars={'__monitoring_pem': 'monitoring.pem'}) }}"
  - path: "{{ __monitoring_folder }}/alerts.yml"
    content: "{{ __monitoring_alerts }}"
    validate: [promtool, check, rules, "%s"]
  - path: "{{ __monitoring_folder }}/prometheus.yml"
    content: "{{ lookup('ansible.builtin.template', 'prometheus.yml.j2') }}"
    # With PrivateUsers= the unit's other groups are nobody's.
    owner: prometheus
    mode: "0600"
    sensitive: true
    validate: [promtool, check, config, "%s"]
  - path: "{{ __monitoring_folder }}/alertmanager.yml"
    content: "{{ lookup('ansible.builtin.template', 'alertmanager.yml.j2') }}"
    # With PrivateUsers= the unit's other groups are nobody's.
    owner: prometheus
    mode: "0600"
    sensitive: true
    validate: [amtool, check-config, "%s"]
  - path: "{{ __monitoring_folder }}/peers.yml"
    content: "{{ lookup('ansible.builtin.template', 'peers.yml.j2') }}"
  - path: /etc/systemd/system/prometheus.service.d/holdfast.conf
    content: "{{ lookup('ansible.builtin.template', 'prometheus.conf.j2') }}"
  - path: /etc/systemd/system/prometheus-alertmanager.service.d/holdfast.conf
    content: "{{ lookup('ansible.builtin.template', 'alertmanager.conf.j2') }}"
# Prometheus serves the dashboards itself.
__monitoring_pages: >-
  {%- set found = [{'path': __monitoring_folder ~ '/consoles'}, {'path': __monitoring_folder ~ '/user'}] -%}
  {%- for file in query('holdfast.persistence.dashboards', 'console') -%}
  {%- set _ = found.append({'path': __monitoring_folder ~ '/' ~ file.path, 'content': file.content}) -%}
  {%- endfor -%}
  {{ found }}
__monitoring_alerts: |
  # Written by Ansible (holdfast.persistence.monitoring).
  {{ cluster_timings[patroni_timing | default('fast')]
     | holdfast.persistence.alert_rules(monitoring_scrape_interval, monitoring_runbooks) | to_nice_yaml(indent=2, width=1000, sort_keys=false) }}

# What there is to scrape. hosts: who is asked; port: where, or instances, each with a port of its own.
__monitoring_jobs: >-
  {{ {'node': {'hosts': cluster_hosts, 'ports': [cluster_ports.node_exporter]},
      'patroni': {'hosts': cluster_groups.postgresql, 'ports': [cluster_ports.patroni]},
      'postgresql': {'hosts': cluster_groups.postgresql, 'ports': [cluster_ports.postgresql_exporter]},
      'etcd': {'hosts': cluster_groups.etcd, 'ports': [cluster_ports.etcd_client]},
      'haproxy': {'hosts': cluster_groups.balancer, 'ports': [cluster_ports.haproxy_statistics]},
      'prometheus': {'hosts': cluster_groups.monitoring, 'ports': [cluster_ports.prometheus]},
      'alertmanager': {'hosts': cluster_groups.monitoring, 'ports': [cluster_ports.alertmanager]}} }}

__monitoring_server_units: [prometheus.service, prometheus-alertmanager.service]
__monitoring_units: "{{ ['holdfast-metrics.service'] + __monitoring_exporters | map(attribute='unit') | list + __monitoring_server_units }}"
# What this role has written. Deleted last, since each tells that the rest is ours: of every host, and of a monitoring host.
__monitoring_mark: /etc/holdfast/web.yml
__monitoring_server_mark: /etc/systemd/system/prometheus.service.d/holdfast.conf
__monitoring_server_removed: ["{{ __monitoring_folder }}", /etc/systemd/system/prometheus-alertmanager.service.d/holdfast.conf]
__monitoring_removed: >-
  {{ [__monitoring_passwords, __monitoring_textfiles ~ '/holdfast.prom', __monitoring_server_mark] + __monitoring_server_removed
     + (__monitoring_valkey_exporters | map(attribute='file') | list) + (__monitoring_drop_in.values() | list) }}
__monitoring_data: [/var/lib/prometheus/metrics2, /var/lib/prometheus/alertmanager]
