---
# SPDX-License-Identifier: Apache-2.0
# __patroni_start: false to write only the configuration.
- name: configure | Validate the standby, fencing, CRL, quorum and watchdog settings
  ansible.builtin.include_tasks: validate.yml
  when: >-
    cluster_plan.patroni.standby_cluster | length > 0 or cluster_plan.patroni.fencing_program | length > 0
    or cluster_plan.tls.revoked | length > 0 or not cluster_plan.platform.patroni.quorum or cluster_plan.patroni.enables_watchdog

- name: configure | Check the data directory and the parameters
  holdfast.persistence._patroni_prepare: &member
    path: "{{ cluster_plan.patroni.data_dir }}"
    cluster_name: "{{ cluster_plan.name }}"
    version: "{{ cluster_plan.platform.postgresql.version }}"
    url: "{{ cluster_plan.patroni.local_url }}"
    peers: "{{ cluster_plan.patroni.peer_urls }}"
    # On the first run, all peers are down and longer timeouts would add up.
    timeout: 2
    parameters: "{{ cluster_plan.patroni.all_parameters }}"
    extension_prefixes: "{{ cluster_plan.patroni.extension_prefixes }}"
    # Check mode has not installed the packages that provide the libraries.
    library_dir: >-
      {{ omit if ansible_check_mode and cluster_plan.host.missing_packages else cluster_plan.platform.postgresql.bin_dir | dirname ~ '/lib' }}
    login_port: "{{ cluster_plan.ports.postgresql }}"
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  register: __patroni_data
  # The parameters are cluster-wide, so abort on all members if any member could not start with them.
  any_errors_fatal: true

# This is a separate task, because every member must detect the bootstrap lock before any of them releases it.
- name: configure | Clean up after an interrupted bootstrap
  holdfast.persistence._patroni_prepare:
    <<: *member
    undo_bootstrap: true
    wal_path: "{{ cluster_plan.patroni.wal_path }}"
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  when: __patroni_data.bootstrap_interrupted and __patroni_start | default(true)

- name: configure | Suppress the alerts for a new member during the clone
  holdfast.persistence._suppress_alerts:
    services: [patroni.service]
  when: __patroni_data.state == 'empty'

- name: configure | Configure Patroni and the helper services
  holdfast.persistence._service:
    files:
      # Patroni runs as postgres, which cannot create a directory in one that it does not own.
      - {path: "{{ cluster_plan.patroni.data_dir | dirname }}", owner: postgres, only_if: "{{ __patroni_data.parent == '' }}"}
      - {path: "{{ cluster_plan.patroni.data_dir }}", owner: postgres, mode: "0700", only_if: "{{ __patroni_data.state == 'empty' }}"}
      - {path: "{{ cluster_plan.patroni.wal_dir }}", owner: postgres, mode: "0700", only_if: "{{ cluster_plan.patroni.wal_dir | length > 0 }}"}
      - {path: /usr/local/lib/holdfast/unreachable-repositories, src: unreachable-repositories, mode: "0755"}
      - {path: /usr/local/lib/holdfast/restore-wal, src: restore-wal, mode: "0755"}
      - {path: /usr/local/lib/holdfast/archive-wal, src: archive-wal, mode: "0755"}
      - {path: /usr/local/lib/holdfast/create-replica, src: create-replica, mode: "0755"}
      - {path: /usr/local/lib/holdfast/copy-site, src: copy-site, mode: "0755"}
      - {path: /usr/local/lib/holdfast/watchdog, src: watchdog, mode: "0755"}
      - {path: /usr/local/lib/holdfast/role-changed, src: role-changed, mode: "0755"}
      - {path: /etc/systemd/system/patroni.service.d/holdfast.conf, template: holdfast.conf.j2}
      # Write this file first, because a member with only config.yml is assumed to be from release 0.2.
      - {path: /etc/holdfast/tuning.json, content: "{{ cluster_plan.patroni.tuning | to_nice_json }}\n"}
      - path: /etc/patroni/config.yml
        template: config.yml.j2
        vars: {certificates: "{{ __patroni_data.certificates }}", may_bootstrap: "{{ __patroni_may_bootstrap }}"}
        group: postgres
        mode: "0640"
        sensitive: true
    units:
      # Restarting Patroni restarts PostgreSQL and can cause a failover, so only update.yml does that.
      - name: patroni.service
        # After a power failure, Patroni would mistake a partially initialized data directory for a complete one.
        enabled: "{{ not __patroni_data.new_cluster }}"
        reload_on:
          - /etc/patroni/config.yml
          - "{{ cluster_plan.patroni.certificate }}"
          - "{{ cluster_plan.ca_cert }}"
          - "{{ cluster_plan.tls_dir }}/both-ca.crt"
          - "{{ cluster_plan.tls_dir }}/revoked.crl"
        only_if: "{{ __patroni_start | default(true) }}"
    programs: "{{ cluster_plan.patroni.programs if __patroni_start | default(true) else [cluster_plan.patroni.start_check] }}"
  vars:
    # A member that is not in this run may have data, even if it is declared down.
    __patroni_may_bootstrap: >-
      {{ __patroni_start | default(true)
         and cluster_plan.groups.postgresql | map('extract', hostvars, ['__patroni_data', 'has_data']) | map('default', true) is not any }}
  register: __patroni_configured
  throttle: "{{ 1 if cluster_plan.patroni.enables_watchdog else 0 }}"
