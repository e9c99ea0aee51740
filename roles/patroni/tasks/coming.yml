---
# SPDX-License-Identifier: Apache-2.0
- name: coming | Look at the certificates
  ansible.builtin.import_tasks: certificates.yml

# For an upgrade of PostgreSQL, which gives cluster_postgresql_version: nothing reads the file until the version that runs has stopped.
- name: coming | Write Patroni's configuration for another version of PostgreSQL
  holdfast.persistence.files:
    files:
      - path: /var/lib/holdfast/upgrade
        mode: "0700"
      - path: "/var/lib/holdfast/upgrade/{{ __upgrade_config_name | default('config.yml') }}"
        content: "{{ lookup('ansible.builtin.template', 'config.yml.j2') }}"
        mode: "0600"
        sensitive: true
