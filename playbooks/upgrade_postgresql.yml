---
# SPDX-License-Identifier: Apache-2.0
# Brings the cluster to the next major version of PostgreSQL: `-e confirm_upgrade=<cluster_name>`. With --check it only says what it would do,
# what prevents it, and how long clients would wait. Run it again after an interruption: it continues there.
# In place (pg_upgrade) where that is possible, else into a copy that follows by logical replication: `-e upgrade_way=logical` takes that way
# anyway, and `-e upgrade_action=copy` makes the copy and leaves the rest to a later run.
# `-e upgrade_action=rehearse` upgrades the newest backup on the backup host, and touches nothing else; an upgrade in place wants that first.
# `-e upgrade_action=back` returns to the old version until clients write to the new one, `-e upgrade_action=cleanup` deletes the old data.
- name: Know what is asked for
  ansible.builtin.import_playbook: parts/contract.yml
  vars:
    __playbook: upgrade_postgresql

- name: Refuse while etcd takes no writes
  ansible.builtin.import_playbook: parts/refuse_etcd_full.yml

- name: One run at a time
  ansible.builtin.import_playbook: parts/lock.yml

- name: Judge before anything stops
  ansible.builtin.import_playbook: parts/upgrade_postgresql_judge.yml

- name: Rehearse the upgrade
  hosts: backup[0]
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __upgrade_host: "{{ hostvars[groups['postgresql'] | first] }}"
  tasks:
    - name: Rehearse the upgrade
      when: __options.upgrade_action == 'rehearse' and not ansible_check_mode
      block:
        - name: Upgrade the newest backup beside the cluster
          holdfast.persistence.postgresql_upgrade_rehearsal:
            version: "{{ __upgrade_host.__upgrade_new.version }}"
            bin_dir: "{{ __upgrade_host.__upgrade_new.bin_dir }}"
            probes: "{{ __options.upgrade_probes }}"
          register: __upgrade_rehearsal

        - name: Show how long clients will wait
          ansible.builtin.debug:
            msg: >-
              The upgrade of {{ __upgrade_rehearsal.backup }} to PostgreSQL {{ __upgrade_host.__upgrade_new.version }} worked. Clients will wait for about
              {{ __upgrade_rehearsal.seconds.stop | round | int }} s, {{ __upgrade_rehearsal.seconds.sort | round | int }} s of that for
              {{ __upgrade_rehearsal.indexes }} indexes that are sorted anew.

- name: Copy the data into the new version while clients work
  ansible.builtin.import_playbook: parts/upgrade_postgresql_copy.yml

- name: Switch to the copy while the pools wait
  ansible.builtin.import_playbook: parts/upgrade_postgresql_switch.yml

- name: Upgrade in place while the pools wait
  ansible.builtin.import_playbook: parts/upgrade_postgresql_stop.yml

- name: Return to the old version, or delete the old data
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
    holdfast.persistence.postgresql_upgrade: &where
      old: "{{ __upgrade_old }}"
      new: "{{ __upgrade_new }}"
      wal_dir: "{{ cluster_plan.patroni.wal_path }}"
      port: "{{ cluster_plan.ports.postgresql }}"
    holdfast.persistence.postgresql_upgrade_copy:
      <<: *where
      beside: "{{ cluster_plan.ports.postgresql_copy }}"
  vars:
    __upgrade_states: "{{ groups['postgresql'] | map('extract', hostvars) | map(attribute='__upgrade_look') | map(attribute='state') }}"
    __upgrade_copied: "{{ __upgrade_states | selectattr('way', 'defined') | length > 0 }}"
  tasks:
    - name: Refuse to return if no upgrade is unfinished
      ansible.builtin.assert:
        that: __upgrade_copied or __upgrade_states | map(attribute='reached', default='done') | reject('equalto', 'done') | length > 0
        fail_msg: "Nothing was changed. No upgrade is unfinished on {{ groups['postgresql'] | join(', ') }}."
        quiet: true
      when: __options.upgrade_action == 'back'

    - name: Return to the old version
      ansible.builtin.include_tasks: tasks/return_to_old_version.yml
      when: __options.upgrade_action == 'back' and not ansible_check_mode

    # What the roles declare has to follow: after a change of the version all of it, after a copy that was given up Patroni's configuration.
    - name: Know which version the cluster has now
      ansible.builtin.set_fact:
        __upgrade_settles: "{{ not ansible_check_mode and (__upgrade_goes or __options.upgrade_action == 'back' and __upgrade_copied) }}"
        __upgrade_turned: "{{ not ansible_check_mode and (__upgrade_goes or __upgrade_copied and __return_full | default(false)) }}"
        __upgrade_version: "{{ (__upgrade_old if __options.upgrade_action == 'back' else __upgrade_new).version }}"

    - name: Delete the old data
      holdfast.persistence.postgresql_upgrade:
        step: cleanup
      when: __options.upgrade_action == 'cleanup' and __upgrade_look.state | length > 0

    # They have a way of their own to the new data: late ones copy it, which may take long.
    - name: Bring the other replicas
      when: __upgrade_goes and not ansible_check_mode
      block:
        - name: Start the other replicas on the new data
          holdfast.persistence.postgresql_upgrade:
            step: start

        - name: Wait until each replica follows
          ansible.builtin.include_tasks: tasks/run_member.yml

# From here on the hosts know which version the cluster has, and every role writes what that needs.
- name: Note the new version on every host
  hosts: "all{{ ['standalone', 'application'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __upgrade_host: "{{ hostvars[groups['postgresql'] | first] }}"
  tasks:
    - name: Know the cluster's variables
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster

    - name: Note the new version
      when: __upgrade_host.__upgrade_settles
      block:
        - name: Resolve the inventory for that version
          holdfast.persistence.resolve:
            variables: {cluster_postgresql_version: "{{ __upgrade_host.__upgrade_version | string }}"}
          register: __upgrade_resolved

        - name: Note which version the cluster has
          ansible.builtin.include_role:
            name: holdfast.persistence.cluster
            tasks_from: remember.yml
          vars:
            cluster_plan: "{{ __upgrade_resolved.plans[inventory_hostname] }}"
          when: group_names | intersect(['etcd', 'postgresql', 'balancer', 'valkey', 'backup', 'monitoring']) | length > 0

        - name: Read the note
          ansible.builtin.include_role:
            name: holdfast.persistence.cluster
            tasks_from: refresh.yml

- name: Configure pgBackRest for the new data
  ansible.builtin.import_playbook: tiers/backup_host.yml
  when: hostvars[groups['postgresql'] | first].__upgrade_turned

- name: Declare what the inventory says
  ansible.builtin.import_playbook: tiers/patroni.yml
  when: hostvars[groups['postgresql'] | first].__upgrade_settles

- name: Prove that WAL of the new version is archived
  ansible.builtin.import_playbook: tiers/archiving.yml
  when: hostvars[groups['postgresql'] | first].__upgrade_turned

- name: Begin a new chain of backups
  hosts: backup:postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Make full backups where that is done
      ansible.builtin.import_role:
        name: holdfast.persistence.pgbackrest
        tasks_from: full_backup.yml
      when: hostvars[groups['postgresql'] | first].__upgrade_turned

- name: Configure backup jobs for the new version
  ansible.builtin.import_playbook: tiers/schedule.yml
  when: hostvars[groups['postgresql'] | first].__upgrade_turned

- name: End the upgrade
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  module_defaults:
    holdfast.persistence.postgresql_upgrade: *where
  tasks:
    - name: End the upgrade
      when: __upgrade_goes and not ansible_check_mode
      block:
        - name: Make the statistics that pg_upgrade leaves out
          holdfast.persistence.postgresql_upgrade:
            step: statistics
          register: __upgrade_statistics
          when: inventory_hostname == __upgrade_primary and __upgrade_way == 'in_place'

        - name: Record that the upgrade is done
          holdfast.persistence.postgresql_upgrade:
            step: done

        - name: Tell what was done
          ansible.builtin.debug:
            msg: >-
              The cluster {{ cluster_plan.name }} has PostgreSQL {{ __upgrade_new.version }}. The old data is kept in {{ __upgrade_old.data_dir }} on each
              host until you delete it (-e upgrade_action=cleanup).
              {{ 'Extensions with a newer release than their databases have, for ALTER EXTENSION NAME UPDATE: ' ~ __upgrade_statistics.extensions
                 if __upgrade_statistics.extensions | default({}) else '' }}
          when: inventory_hostname == __upgrade_primary
