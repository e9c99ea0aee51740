---
# SPDX-License-Identifier: Apache-2.0
# Brings the cluster to the next major version of PostgreSQL: `-e confirm_upgrade=<cluster_name>`. With --check it only says what it would do,
# what prevents it, and how long clients would wait. Run it again after an interruption: it continues there.
# In place (pg_upgrade) where that is possible, else into a copy that follows by logical replication: `-e upgrade_way=logical` takes that way
# anyway, and `-e upgrade_action=copy` makes the copy and leaves the rest to a later run.
# `-e upgrade_action=rehearse` upgrades the newest backup on the backup host, and touches nothing else; an upgrade in place wants that first.
# `-e upgrade_action=back` returns to the old version until clients write to the new one, `-e upgrade_action=cleanup` deletes the old data.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: upgrade_postgresql

- name: Refuse while etcd takes no writes
  ansible.builtin.import_playbook: _common/check_etcd_alarms.yml

- name: One run at a time
  ansible.builtin.import_playbook: _common/lock.yml

- name: Judge before anything stops
  ansible.builtin.import_playbook: _upgrade_postgresql/validate.yml

- name: Rehearse the upgrade
  hosts: backup[0]
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __upgrade: "{{ lookup('holdfast.persistence._decide', 'postgresql_upgrade') }}"
  tasks:
    - name: Rehearse the upgrade
      when: "'rehearse' in __upgrade.steps"
      block:
        - name: Upgrade the newest backup beside the cluster
          holdfast.persistence._postgresql_upgrade_rehearsal:
            version: "{{ __upgrade.new.version }}"
            bin_dir: "{{ __upgrade.new.bin_dir }}"
            probes: "{{ __options.upgrade_probes }}"
          register: __upgrade_rehearsal

        - name: Show how long clients will wait
          ansible.builtin.debug:
            msg: >-
              The upgrade of {{ __upgrade_rehearsal.backup }} to PostgreSQL {{ __upgrade.new.version }} worked. Clients will wait for about
              {{ __upgrade_rehearsal.seconds.stop | round | int }} s, {{ __upgrade_rehearsal.seconds.sort | round | int }} s of that for
              {{ __upgrade_rehearsal.indexes }} indexes that are sorted anew.

- name: Copy the data into the new version while clients work
  ansible.builtin.import_playbook: _upgrade_postgresql/copy.yml

- name: Switch to the copy while the pools wait
  ansible.builtin.import_playbook: _upgrade_postgresql/switch.yml

- name: Upgrade in place while the pools wait
  ansible.builtin.import_playbook: _upgrade_postgresql/in_place.yml

- name: Return to the old version, or delete the old data
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
    holdfast.persistence._postgresql_upgrade: &where
      old: "{{ __upgrade_old }}"
      new: "{{ __upgrade_new }}"
      wal_dir: "{{ cluster_plan.patroni.wal_path }}"
      port: "{{ cluster_plan.ports.postgresql }}"
    holdfast.persistence._postgresql_upgrade_copy:
      <<: *where
      beside: "{{ cluster_plan.ports.postgresql_copy }}"
  vars:
    __upgrade: "{{ lookup('holdfast.persistence._decide', 'postgresql_upgrade') }}"
  tasks:
    - name: Require an upgrade to roll back
      ansible.builtin.fail:
        msg: "Nothing was changed. No upgrade is unfinished on {{ groups['postgresql'] | join(', ') }}."
      when: "'reject_rollback' in __upgrade.steps"

    - name: Return to the old version
      ansible.builtin.include_tasks: _upgrade_postgresql/tasks/roll_back.yml
      when: "'roll_back' in __upgrade.steps"

    - name: Delete the old data
      holdfast.persistence._postgresql_upgrade:
        step: cleanup
      when: "'cleanup' in __upgrade.steps"

    # They have a way of their own to the new data: late ones copy it, which may take long.
    - name: Bring the other replicas
      when: "'finish' in __upgrade.steps"
      block:
        - name: Start the other replicas on the new data
          holdfast.persistence._postgresql_upgrade:
            step: start

        - name: Wait until each replica follows
          ansible.builtin.include_tasks: _common/tasks/start_member.yml

- name: Report the old version to clients after a rollback
  hosts: postgresql:balancer
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Discard the server parameters that PgBouncer has cached
      holdfast.persistence.pgbouncer_pool:
        socket: "{{ cluster_plan.pgbouncer.socket }}"
        state: reconnected
        renew: true
      when: "'renew_pools' in lookup('holdfast.persistence._decide', 'postgresql_upgrade').steps"

# From here on the hosts know which version the cluster has, and every role writes what that needs.
- name: Note the new version on every host
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __upgrade: "{{ lookup('holdfast.persistence._decide', 'postgresql_upgrade') }}"
  tasks:
    - name: Know the cluster's variables
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster

    - name: Note the new version
      when: "'reconfigure' in __upgrade.steps"
      block:
        - name: Resolve the inventory for that version
          holdfast.persistence._resolve:
            variables: {__postgresql_version: "{{ __upgrade.final_version | string }}"}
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
  ansible.builtin.import_playbook: _site/backup_host.yml
  when: "'reconfigure_backups' in lookup('holdfast.persistence._decide', 'postgresql_upgrade').steps"

- name: Declare what the inventory says
  ansible.builtin.import_playbook: _site/patroni.yml
  when: "'reconfigure' in lookup('holdfast.persistence._decide', 'postgresql_upgrade').steps"

- name: Prove that WAL of the new version is archived
  ansible.builtin.import_playbook: _site/archiving.yml
  when: "'reconfigure_backups' in lookup('holdfast.persistence._decide', 'postgresql_upgrade').steps"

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
      when: "'reconfigure_backups' in lookup('holdfast.persistence._decide', 'postgresql_upgrade').steps"

- name: Configure backup jobs for the new version
  ansible.builtin.import_playbook: _site/schedule.yml
  when: "'reconfigure_backups' in lookup('holdfast.persistence._decide', 'postgresql_upgrade').steps"

- name: End the upgrade
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  module_defaults:
    holdfast.persistence._postgresql_upgrade: *where
  vars:
    __upgrade: "{{ lookup('holdfast.persistence._decide', 'postgresql_upgrade') }}"
  tasks:
    - name: Record that the rollback is complete
      holdfast.persistence._postgresql_upgrade:
        step: forget
        accept: "{{ __options.upgrade_accept }}"
      when: "'finish_rollback' in __upgrade.steps"

    - name: End the upgrade
      when: "'finish' in __upgrade.steps"
      block:
        - name: Make the statistics that pg_upgrade leaves out
          holdfast.persistence._postgresql_upgrade:
            step: statistics
          register: __upgrade_statistics
          when: "'analyze' in __upgrade.steps"

        - name: Record that the upgrade is done
          holdfast.persistence._postgresql_upgrade:
            step: done

        - name: Tell what was done
          ansible.builtin.debug:
            msg: >-
              The cluster {{ cluster_plan.name }} has PostgreSQL {{ __upgrade_new.version }}. The old data is kept in {{ __upgrade_old.data_dir }} on each
              host until you delete it (-e upgrade_action=cleanup).
              {{ 'Extensions with a newer release than their databases have, for ALTER EXTENSION NAME UPDATE: ' ~ __upgrade_statistics.extensions
                 if __upgrade_statistics.extensions | default({}) else '' }}
          when: __upgrade.is_primary
