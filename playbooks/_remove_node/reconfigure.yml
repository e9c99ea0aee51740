---
# SPDX-License-Identifier: Apache-2.0
# The plays of site.yml leave remove_node_host out, and the others' configuration no longer names it (cluster_groups). Not where only one
# tier was asked for: then the inventory still has the host, and the next site.yml follows.
- name: Leave the removed host out of the remaining plays
  hosts: all
  gather_facts: false
  strategy: ansible.builtin.linear
  tags: [always]
  tasks:
    - name: Leave out the removed host
      ansible.builtin.add_host:
        name: "{{ __options.remove_node_host }}"
        groups: __left_out
      # The group exists only in memory, for this run.
      changed_when: false

- name: Certificates and rules of the network
  ansible.builtin.import_playbook: ../_site/host.yml

- name: The consensus store
  ansible.builtin.import_playbook: ../_site/etcd.yml

- name: Where backups and WAL go
  ansible.builtin.import_playbook: ../_site/backup_host.yml

- name: PostgreSQL under Patroni
  ansible.builtin.import_playbook: ../_site/patroni.yml

- name: Routing, pools and the virtual address
  ansible.builtin.import_playbook: ../_site/balancer.yml

# After the balancers: while they still count the removed Sentinel, none of the others is spare.
- name: Remove the host from the Sentinels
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

- name: Backup jobs
  ansible.builtin.import_playbook: ../_site/schedule.yml

- name: Metrics and alerts
  ansible.builtin.import_playbook: ../_site/monitoring.yml

- name: Nothing is left on the host
  hosts: "{{ remove_node_host | default('nobody', true) }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [host]
  tasks:
    - name: Stop pgBackRest's server and delete the configuration
      ansible.builtin.include_role:
        name: holdfast.persistence.pgbackrest
        tasks_from: remove.yml
      when: not __options.remove_node_dead and group_names | intersect(['postgresql', 'backup']) | length > 0

    - name: Stop telling of the host
      ansible.builtin.include_role:
        name: holdfast.persistence.monitoring
        tasks_from: remove.yml
      when: not __options.remove_node_dead

    - name: Delete the host's certificates
      ansible.builtin.include_role:
        name: holdfast.persistence.tls
        tasks_from: remove.yml
      when: not __options.remove_node_dead

    - name: Delete the host's own files
      ansible.builtin.include_role:
        name: holdfast.persistence.host
        tasks_from: remove.yml
      when: not __options.remove_node_dead
