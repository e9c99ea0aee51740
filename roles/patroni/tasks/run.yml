---
# SPDX-License-Identifier: Apache-2.0
# A restart of Patroni restarts PostgreSQL, and a failover may follow: update.yml does that in order, this role never.
- name: run | Run Patroni; changes are reloaded, PostgreSQL is never restarted
  holdfast.persistence.unit:
    name: patroni.service
    enabled: true
    reload_on: "{{ [__patroni_config_file, __patroni_tls_file, __patroni_ca_file, __patroni_both_ca_file, __patroni_revoked_file] }}"
    pending: "{{ __patroni_files.changed_paths }}"
  register: __patroni_unit
