---
# SPDX-License-Identifier: Apache-2.0
# __patroni_version: the major version. Nothing reads the file until the running version has stopped.
- name: plan_target_version | Compute the settings for the target PostgreSQL version
  holdfast.persistence._resolve_inventory:
    variables: {__postgresql_version: "{{ __patroni_version | string }}"}
  register: __patroni_resolved

- name: plan_target_version | Write the Patroni configuration for the target PostgreSQL version
  holdfast.persistence._service:
    files:
      - {path: /var/lib/holdfast/upgrade, mode: "0700"}
      - {path: /usr/local/lib/holdfast/create-replica, src: create-replica, mode: "0755"}
      - path: "/var/lib/holdfast/upgrade/{{ __patroni_config_name }}"
        template: config.yml.j2
        vars: {certificates: upgrade, cluster_plan: "{{ __patroni_resolved.plans[inventory_hostname] }}"}
        mode: "0600"
        sensitive: true
