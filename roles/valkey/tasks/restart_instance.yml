---
# SPDX-License-Identifier: Apache-2.0
# One step of a rolling restart. All hosts walk through all steps together; the step's own host acts. Whatever fails here ends
# the play for all; the next run of the same playbook finds what still waits and continues.
- name: restart_instance | One step
  any_errors_fatal: true
  when: inventory_hostname == __valkey_step.host
  module_defaults:
    group/holdfast.persistence.valkey: "{{ lookup('holdfast.persistence._reveal', cluster_plan.valkey.connection) }}"
    holdfast.persistence.valkey_failover:
      host: "{{ cluster_plan.address }}"
      port: "{{ __valkey_step.port }}"
  block:
    - name: restart_instance | Begin only while the cluster is healthy
      ansible.builtin.import_tasks: healthy.yml
      vars:
        __valkey_patience: 60

    - name: restart_instance | Fail over to a replica for the restart
      holdfast.persistence.valkey_failover:
        away_from: "{{ cluster_plan.address | holdfast.persistence.uri_host }}:{{ __valkey_step.port }}"
      when: __valkey_step.hand_over and cluster_plan.valkey.mode == 'cluster'

    - name: restart_instance | Switch over to a replica for the restart
      ansible.builtin.include_tasks: leave.yml
      when: cluster_plan.valkey.mode == 'replication'

    - name: restart_instance | Restart the server
      ansible.builtin.systemd_service:
        name: "valkey-server@{{ __valkey_step.port }}.service"
        state: restarted

    - name: restart_instance | Wait until the instance is in sync and the cluster healthy
      ansible.builtin.import_tasks: healthy.yml
      vars:
        __valkey_patience: 300

    # Primaries stay where the placement wants them: hosts would otherwise gather replicas with every restart.
    - name: restart_instance | Fail back to the restarted instance
      holdfast.persistence.valkey_failover:
        target: "{{ cluster_plan.address | holdfast.persistence.uri_host }}:{{ __valkey_step.port }}"
      when: __valkey_step.hand_over and cluster_plan.valkey.mode == 'cluster'
