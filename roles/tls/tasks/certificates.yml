---
# SPDX-License-Identifier: Apache-2.0
- name: certificates | See which user PgBouncer runs as
  ansible.builtin.import_role:
    name: holdfast.persistence.cluster
    tasks_from: pgbouncer_user.yml

- name: certificates | Issue and place the certificates of the host
  holdfast.persistence.tls_files:
    provider: "{{ tls_provider }}"
    folder: "{{ tls_folder }}"
    dest: "{{ cluster_tls_dir }}"
    host: "{{ inventory_hostname }}"
    organization: "{{ cluster_name }}"
    certificates: "{{ __tls_certificates }}"
    clients: "{{ cluster_declared.tls_clients | map(attribute='name') | list }}"
    forms: "{{ cluster_declared.tls_clients | selectattr('forms', 'defined') | items2dict('name', 'forms') }}"
    days: "{{ tls_days }}"
    client_days: "{{ tls_client_days }}"
    renew_days: "{{ tls_renew_days }}"
    ca_days: "{{ tls_ca_days }}"
    revoked: "{{ tls_revoked }}"
    keys_folder: "{{ tls_keys_folder }}"
