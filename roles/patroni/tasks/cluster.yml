---
# SPDX-License-Identifier: Apache-2.0
- name: cluster | Correct dynamic settings that may prevent PostgreSQL from starting
  ansible.builtin.include_tasks: repair_dynamic_config.yml
  when: __patroni_data.state == 'running' and not __patroni_data.is_server_running

- name: cluster | Reinitialize a member that was down during a restore
  ansible.builtin.include_tasks: reinitialize.yml
  # A replacement host could not read its predecessor's record before it was configured.
  when: __patroni_data.missed_restore or (__patroni_data.state == 'empty' and __patroni_data.has_data)

- name: cluster | Wait until the member is running
  ansible.builtin.import_tasks: wait.yml
  vars:
    __patroni_may_wait_again: true

# Only a member's own host can see its progress. By now, the task above has waited for every member that was busy.
- name: cluster | Wait again for a member that depended on another one
  ansible.builtin.include_tasks: wait.yml
  when: __patroni_cluster.unmet | length > 0

- name: cluster | Finish setting up a new member
  ansible.builtin.include_tasks: finish_new_member.yml
  when: __patroni_data.state == 'empty'

- name: cluster | Check that Patroni presents the current certificate
  ansible.builtin.include_tasks: verify_certificate.yml
  # Patroni has just read its certificate if it was not running before.
  when: __patroni_data.stale_certificate | default(false)

- name: cluster | Warn if the primary site does not match the inventory
  ansible.builtin.debug:
    msg: >-
      WARNING: {{ 'This is a standby cluster, but patroni_standby_cluster is empty. Run promote_cluster.yml, or set the upstream server.'
      if __patroni_cluster.standby else 'patroni_standby_cluster is set, but this is a primary cluster. Remove the variable from the inventory, or run '
      ~ 'demote_cluster.yml.' }} The cluster's role was not changed.
  run_once: true
  when: __patroni_cluster.standby != (cluster_plan.patroni.standby_cluster | length > 0)

- name: cluster | Apply the dynamic configuration
  holdfast.persistence.patroni_config:
    config: "{{ cluster_plan.patroni.standby_dynamic if __patroni_cluster.standby else cluster_plan.patroni.dynamic }}"
    purge: "{{ cluster_plan.patroni.purge }}"
    login_port: "{{ cluster_plan.ports.postgresql }}"
    extension_prefixes: "{{ cluster_plan.patroni.extension_prefixes }}"
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  run_once: true
