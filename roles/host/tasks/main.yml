---
# SPDX-License-Identifier: Apache-2.0
- name: Check the connection and install what is missing
  ansible.builtin.include_tasks: prepare.yml
  when: >-
    cluster_plan.host.firewall or cluster_plan.host.package_source_changed or cluster_plan.host.valkey_source | length > 0
    or (cluster_plan.host.missing_packages + cluster_plan.host.missing_users) | length > 0 or cluster_plan.host.dpkg_interrupted

- name: Configure the host
  holdfast.persistence._service:
    files:
      - {path: /etc/holdfast/cluster-name, lines: ["{{ cluster_plan.name }}"]}
      - {path: /etc/holdfast/peers, lines: "{{ cluster_plan.host.peers }}"}
      - {path: "{{ __host_firewall_rules }}", template: firewall.nft.j2, only_if: &rules "{{ cluster_plan.host.has_rules }}"}
      - {path: "{{ __host_firewall_unit }}", template: holdfast-firewall.service.j2, only_if: *rules}
      - {path: "{{ __host_firewall_watch }}", template: holdfast-firewall-watch.service.j2, only_if: *rules}
      - {path: "{{ __host_firewall_drift_check }}", src: firewall-stands, mode: "0755", only_if: *rules}
      - {path: "{{ __host_firewall_rollback }}", src: firewall-back, mode: "0755", only_if: *rules}
      - {path: /etc/sysctl.d/60-holdfast.conf, template: sysctl.conf.j2}
      - {path: /etc/tmpfiles.d/holdfast-hugepages.conf, template: hugepages.conf.j2}
      - path: /etc/postgresql-common/createcluster.d/holdfast.conf
        template: createcluster.conf.j2
        only_if: "{{ 'postgresql' in group_names or 'backup' in group_names }}"
      - "{{ cluster_plan.host.exporter_conditions }}"
      - "{{ cluster_plan.host.drop_ins }}"
      - {path: /etc/needrestart/conf.d/holdfast.conf, template: needrestart.conf.j2, only_if: "{{ cluster_plan.host.prevent_restarts }}"}
      - path: /usr/sbin/policy-rc.d
        template: policy-rc.d.j2
        mode: "0755"
        only_if: "{{ cluster_plan.host.prevent_restarts and not cluster_plan.host.foreign_policy }}"
      # Keep the distribution's configuration unless the inventory lists time servers.
      - path: /etc/chrony/chrony.conf
        template: chrony.conf.j2
        only_if: "{{ cluster_plan.host.time_sync and cluster_plan.host.time_servers | length > 0 }}"
    # Only site.yml sets this, because the tasks of other playbooks can modify a host without the collection's modules.
    compare_saved: "{{ __compare_services | default(false) }}"
    absent_paths: "{{ cluster_plan.host.obsolete_drop_ins + ['/etc/systemd/system-preset/10-holdfast.preset'] }}"
    kernel_settings: "{{ cluster_plan.host.sysctl | combine(cluster_plan.host.hugepages) }}"
    units:
      - {name: chrony.service, enabled: true, restart_on: [/etc/chrony/chrony.conf], only_if: "{{ cluster_plan.host.time_sync }}"}
      # On backup hosts, Valkey is installed only for restores and drills.
      - {name: valkey-server.service, enabled: false, state: stopped, only_if: "{{ cluster_plan.backup.is_backup_host }}"}
      - {name: holdfast-firewall-watch.service, enabled: true, restart_on: ["{{ __host_firewall_watch }}"], only_if: *rules}
      # A reload replaces the rules in one transaction. Stopping the unit deletes only its own table.
      - name: holdfast-firewall.service
        enabled: *rules
        state: "{{ 'started' if cluster_plan.host.has_rules else 'stopped' }}"
        restart_on: ["{{ __host_firewall_unit }}"]
        reload_on: ["{{ __host_firewall_rules }}"]
        defer: [daemon_reload, enable, disable, start, stop, restart, reload]
        only_if: "{{ cluster_plan.host.has_rules or cluster_plan.host.had_rules }}"
  register: __host_configured

- name: Finish unless the firewall rules or the journal need attention
  ansible.builtin.meta: end_role
  when:
    - __host_configured.deferred | length == 0 and not cluster_plan.host.rules_drifted
    - cluster_plan.host.has_rules or not cluster_plan.host.had_rules
    - cluster_plan.host.journal_size | int == 0

- name: Report firewall rule drift
  ansible.builtin.debug:
    msg: The firewall rules would be reloaded.
  changed_when: true
  when: cluster_plan.host.rules_drifted and ansible_check_mode

- name: Apply or remove the firewall rules
  ansible.builtin.include_tasks: firewall.yml
  when: >-
    (__host_configured.deferred | length > 0 or cluster_plan.host.rules_drifted) and not ansible_check_mode
    or cluster_plan.host.had_rules and not cluster_plan.host.has_rules

- name: Limit the size of the journal
  holdfast.persistence._service:
    files:
      - path: &journal /etc/systemd/journald.conf.d/holdfast.conf
        lines: ["[Journal]", "SystemMaxUse={{ cluster_plan.host.journal_size }}M"]
    units:
      - {name: systemd-journald.service, restart_on: [*journal]}
  throttle: 1
  when: cluster_plan.host.journal_size | int > 0
