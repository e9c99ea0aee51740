---
# SPDX-License-Identifier: Apache-2.0
# Runs the site.yml plays without remove_node_host, which drops it from the other hosts' configuration (cluster_groups). If only one component is removed,
# the host stays in the inventory and the next site.yml run updates the configuration instead.
- name: Exclude the removed host from the remaining plays
  hosts: all
  gather_facts: false
  strategy: ansible.builtin.linear
  tags: [always]
  tasks:
    - name: Exclude the removed host
      ansible.builtin.add_host:
        name: "{{ __options.remove_node_host }}"
        groups: __left_out
      # The group exists only in memory, for this run.
      changed_when: false

- name: Update certificates and firewall rules
  ansible.builtin.import_playbook: ../_site/host.yml

- name: Reconfigure etcd
  ansible.builtin.import_playbook: ../_site/etcd.yml

- name: Configure pgBackRest
  ansible.builtin.import_playbook: ../_site/pgbackrest.yml

- name: Reconfigure Patroni
  ansible.builtin.import_playbook: ../_site/patroni.yml

- name: Reconfigure the load balancers
  ansible.builtin.import_playbook: ../_site/balancer.yml

# Must run after the balancers are reconfigured. While they still count the removed Sentinel, they need all of the remaining ones.
- name: Remove the host from the Sentinel configuration
  hosts: "valkey{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Reconfigure Valkey
      ansible.builtin.include_role:
        name: holdfast.persistence.valkey
        tasks_from: configure.yml
      when: cluster_plan.valkey.mode == 'replication'

- name: Update the backup jobs
  ansible.builtin.import_playbook: ../_site/backup_schedule.yml

- name: Reconfigure monitoring
  ansible.builtin.import_playbook: ../_site/monitoring.yml

- name: Copy the secret store to the hosts and the backups
  ansible.builtin.import_playbook: ../_common/distribute_secrets.yml

- name: Clean up the removed host
  hosts: "{{ remove_node_host | default('nobody', true) }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [host]
  tasks:
    - name: Skip this play for a failed host
      ansible.builtin.meta: end_play
      when: __options.remove_node_dead

    - name: Stop the pgBackRest server and delete the configuration
      ansible.builtin.include_role:
        name: holdfast.persistence.pgbackrest
        tasks_from: remove.yml
      when: group_names | intersect(['postgresql', 'backup']) | length > 0

    - name: Remove monitoring
      ansible.builtin.include_role:
        name: holdfast.persistence.monitoring
        tasks_from: remove.yml

    - name: Delete the host's certificates
      ansible.builtin.include_role:
        name: holdfast.persistence.tls
        tasks_from: remove.yml

    - name: Remove the host configuration
      ansible.builtin.include_role:
        name: holdfast.persistence.host
        tasks_from: remove.yml

    - name: Delete the host's copy of the secret store
      holdfast.persistence._service:
        absent_paths: "{{ cluster_plan.secrets.host_paths }}"
