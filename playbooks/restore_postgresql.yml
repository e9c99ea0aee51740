---
# SPDX-License-Identifier: Apache-2.0
# Takes the whole PostgreSQL cluster to an earlier state: `-e confirm_restore=<cluster_name>`, and
# `-e restore_type=` latest, time, lsn, xid, name or backup, `-e restore_target=…`. With --check it only says what it would do.
# Run it again with the same target after an interruption. `-e restore_action=back` puts the old data back,
# `-e restore_action=cleanup` deletes what was kept. `-e restore_flush_valkey=true` empties Valkey before the restored database is open.
- name: Know what is asked for
  ansible.builtin.import_playbook: parts/contract.yml
  vars:
    __playbook: restore_postgresql

- name: Refuse while etcd takes no writes
  ansible.builtin.import_playbook: parts/refuse_etcd_full.yml

- name: One run at a time
  ansible.builtin.import_playbook: parts/lock.yml

- name: Restore PostgreSQL
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  roles:
    - role: holdfast.persistence.cluster
  module_defaults:
    holdfast.persistence.pgbackrest_restore: &where
      stanza: "{{ cluster_name }}"
      data_dir: "{{ patroni_data_dir | default('/var/lib/postgresql/' ~ cluster_platform.postgresql.version ~ '/' ~ cluster_name) }}"
      wal_dir: "{{ cluster_wal_dir }}"
      bin_dir: "{{ cluster_platform.postgresql.bin_dir }}"
      port: "{{ cluster_ports.postgresql }}"
      spool_dir: "{{ pgbackrest_spool_dir | default('/var/spool/pgbackrest') }}"
    group/holdfast.persistence.valkey: "{{ cluster_valkey_connection }}"
  vars:
    __restore_action: "{{ __options.restore_action }}"
    __restore_hosts: "{{ ansible_play_hosts_all | map('extract', hostvars) }}"
    # The host that a restore began on, else the primary, else the first.
    __restore_begun: "{{ __restore_hosts | selectattr('__restore_look.state.id', 'defined') | rejectattr('__restore_look.state.reached', 'equalto', 'done')
      | map(attribute='inventory_hostname') }}"
    __restore_primaries: "{{ __restore_hosts | selectattr('__restore_look.primary') | map(attribute='inventory_hostname') }}"
    __restore_host: "{{ (__restore_begun + __restore_primaries + ansible_play_hosts_all) | first }}"
    __restore_state: "{{ hostvars[__restore_host].__restore_plan.state | default(hostvars[__restore_host].__restore_look.state) }}"
    __restore_here: "{{ inventory_hostname == __restore_host }}"
    __restore_before_start: "{{ __restore_state.reached | default('planned') in ['planned', 'restored', 'proved', 'dropped'] }}"
    __restore_valkey: "{{ groups['valkey'] | default([]) | holdfast.persistence.valkey_nodes(hostvars, [{'port': 7001}, {'port': 7002}]) }}"
    __restore_caches: "{{ __restore_valkey | map(attribute='address') | map('holdfast.persistence.uri_host')
      | zip(__restore_valkey | map(attribute='port')) | map('join', ':') }}"
  pre_tasks:
    - name: Refuse without a confirmation, and what can't be restored
      ansible.builtin.assert:
        that:
          - __options.confirm_restore == cluster_name or ansible_check_mode
          - __restore_action in ['restore', 'back', 'cleanup']
          - cluster_archiving
          - ansible_play_hosts_all | sort == groups['postgresql'] | sort
        fail_msg: >-
          Nothing was changed. This playbook replaces all data of PostgreSQL of the cluster '{{ cluster_name }}'
          (confirm_restore is '{{ __options.confirm_restore }}', restore_action '{{ __restore_action }}'; allowed are restore, back
          and cleanup; repositories are {{ 'declared' if cluster_archiving else 'not declared' }}; it needs every host of the group
          postgresql). To replace the data, run the playbook again with: -e confirm_restore={{ cluster_name }}
        quiet: true
      run_once: true

    - name: Refuse to empty a cache that is not there
      ansible.builtin.assert:
        that: groups['valkey'] | default([]) | length > 0
        fail_msg: "Nothing was changed. restore_flush_valkey is true, but the group valkey has no host. Leave it out."
        quiet: true
      run_once: true
      when: __options.restore_flush_valkey
  tasks:
    - name: See what is there
      holdfast.persistence.pgbackrest_restore:
        step: look
      register: __restore_look

    - name: Restore
      when: __restore_action == 'restore'
      block:
        - name: Find a host that can empty the cache
          ansible.builtin.include_tasks: tasks/find_host.yml
          vars:
            __find_among: "{{ groups['valkey'] }}"
          when: __options.restore_flush_valkey

        # Ansible evaluates delegate_to also for a task that is skipped.
        - name: Refuse a cache that can't be emptied
          holdfast.persistence.valkey_flush:
            nodes: "{{ __restore_caches }}"
          delegate_to: "{{ __found_host | default(inventory_hostname) }}"
          run_once: true
          check_mode: true
          changed_when: false
          when: __options.restore_flush_valkey

        # On all hosts and while the cluster runs: the replicas' data has to go aside as well.
        - name: Refuse data directories that can't be moved aside
          ansible.builtin.assert:
            that: __restore_look.obstacle == ''
            fail_msg: "Nothing was changed. {{ inventory_hostname }}: {{ __restore_look.obstacle }}"
            quiet: true

        - name: Find backup and timeline for the target
          holdfast.persistence.pgbackrest_restore:
            step: plan
            type: "{{ __options.restore_type }}"
            target: "{{ __options.restore_target }}"
            label: "{{ __options.restore_label }}"
            timeline: "{{ __options.restore_timeline }}"
            exclusive: "{{ __options.restore_exclusive }}"
          register: __restore_plan
          when: __restore_here

        - name: Show what is missing in the archive
          ansible.builtin.debug:
            msg: >-
              WARNING: WAL is missing after {{ __restore_state.backup }}: {{ __restore_state.gaps | join('; ') }}. Recovery ends there: transactions committed
              later are not restored, and a later target is not reached. To have them, restore a backup made after the gap (restore_label).
          run_once: true
          when: __restore_state.gaps | default([]) | length > 0

        - name: Show what will be restored
          ansible.builtin.debug:
            msg: >-
              {{ __restore_host }} is restored from {{ __restore_state.backup }} along timeline {{ __restore_state.timeline }} to
              {{ __restore_state.wish.type }} {{ __restore_state.wish.target }} (reached so far: {{ __restore_state.reached }});
              the other hosts are copied from it. The old data is kept as *.before-{{ __restore_state.id }}.
          run_once: true

        - name: Stop the replicas
          holdfast.persistence.unit:
            name: patroni.service
            state: stopped
            # A host that boots in the middle must not bring the old cluster up.
            enabled: false
          when:
            - __restore_before_start
            - inventory_hostname not in (__restore_primaries + [__restore_host])

        - name: Stop the primary
          holdfast.persistence.unit:
            name: patroni.service
            state: stopped
            enabled: false
          when:
            - __restore_before_start
            - inventory_hostname in (__restore_primaries + [__restore_host])
            - __restore_state.reached != 'dropped' or not __restore_here

        - name: Move the old data aside
          holdfast.persistence.pgbackrest_restore:
            step: aside
            id: "{{ __restore_state.id }}"
          when: __restore_here

        - name: Restore the data
          holdfast.persistence.pgbackrest_restore:
            step: restore
            id: "{{ __restore_state.id }}"
          when: __restore_here and not ansible_check_mode

        - name: Recover to the target and prove the result
          holdfast.persistence.pgbackrest_restore:
            step: prove
            probes: "{{ __options.restore_probes }}"
            timeout: "{{ __options.restore_timeout }}"
          register: __restore_proof
          when: __restore_here and not ansible_check_mode

        - name: Continue with the proven result
          when: not ansible_check_mode
          block:
            - name: Forget the old cluster in etcd
              ansible.builtin.include_tasks: tasks/forget_cluster.yml
              when: __restore_here and __restore_proof.state.reached == 'proved'

            - name: Record that the old cluster is forgotten
              holdfast.persistence.pgbackrest_restore:
                step: mark
                reached: dropped
              when: __restore_here and __restore_proof.state.reached == 'proved'

            # Anew, since the restore may have taken hours.
            - name: Find a host that can empty the cache
              ansible.builtin.include_tasks: tasks/find_host.yml
              vars:
                __find_among: "{{ groups['valkey'] }}"
              when: __options.restore_flush_valkey and __restore_before_start

            # Nobody can read the database now, so nothing newer than it gets into the cache again.
            - name: Empty the cache
              holdfast.persistence.valkey_flush:
                nodes: "{{ __restore_caches }}"
              delegate_to: "{{ __found_host | default(inventory_hostname) }}"
              when: __options.restore_flush_valkey and __restore_here and __restore_before_start

            - name: Run the restored host
              ansible.builtin.include_tasks: tasks/run_member.yml
              when: __restore_here

            - name: Record that the restored host leads
              holdfast.persistence.pgbackrest_restore:
                step: mark
                reached: leading
              when: __restore_here and __restore_before_start

            - name: Move the replicas' old data aside
              holdfast.persistence.pgbackrest_restore:
                step: aside
                id: "{{ __restore_state.id }}"
              when: not __restore_here

            - name: Copy the replicas from the new primary
              ansible.builtin.include_tasks: tasks/run_member.yml
              when: not __restore_here

            - name: Write down that all follow
              holdfast.persistence.pgbackrest_restore:
                step: mark
                reached: copied
              when: __restore_here and __restore_state.reached != 'copied'

        - name: Show that the cache is newer than the database
          ansible.builtin.debug:
            msg: >-
              Valkey was left as it is: what it holds of this database is newer than {{ __restore_state.wish.type }}
              {{ __restore_state.wish.target }}. If it is a cache, empty it (restore_flush_valkey=true does, before the database is open);
              if it is more, restore it to the same time (restore_valkey.yml).
          run_once: true
          when: groups['valkey'] | default([]) | length > 0 and not __options.restore_flush_valkey and __restore_state.wish.type != 'latest'

    - name: Go back
      when: __restore_action == 'back'
      block:
        - name: Refuse where nothing was begun
          ansible.builtin.assert:
            that: __restore_begun | length > 0
            fail_msg: "Nothing was changed. No restore is unfinished on {{ ansible_play_hosts_all | join(', ') }}."
            quiet: true
          run_once: true

        - name: Stop every member
          holdfast.persistence.unit:
            name: patroni.service
            state: stopped
            enabled: false

        - name: Put the old data back
          holdfast.persistence.pgbackrest_restore:
            step: back
            id: "{{ __restore_state.id }}"

        - name: See whose data was the primary's
          holdfast.persistence.pgbackrest_restore:
            step: look
          register: __restore_look

        - name: Forget what the restore left in etcd
          ansible.builtin.include_tasks: tasks/forget_cluster.yml
          when: inventory_hostname == __restore_primaries | first and not ansible_check_mode

        - name: Run the old primary
          ansible.builtin.include_tasks: tasks/run_member.yml
          when: inventory_hostname == __restore_primaries | first and not ansible_check_mode

        - name: Run the others
          ansible.builtin.include_tasks: tasks/run_member.yml
          when: inventory_hostname != __restore_primaries | first and not ansible_check_mode

        - name: End the restore
          holdfast.persistence.pgbackrest_restore:
            step: forget

    - name: Delete what was kept
      holdfast.persistence.pgbackrest_restore:
        step: cleanup
      when: __restore_action == 'cleanup'

- name: Declare what the inventory says, in case the restored state is older than that
  ansible.builtin.import_playbook: tiers/patroni.yml
  when: not ansible_check_mode and __options.restore_action != 'cleanup'

- name: Prove that WAL of the new timeline is archived
  ansible.builtin.import_playbook: tiers/archiving.yml
  when: not ansible_check_mode and __options.restore_action != 'cleanup'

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
      when:
        - not ansible_check_mode
        - __options.restore_action == 'restore'

- name: End the restore
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    - name: Know the cluster's variables
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster
        tasks_from: variables.yml

    - name: Record that the restore is done
      holdfast.persistence.pgbackrest_restore:
        <<: *where
        step: mark
        reached: done
      when: not ansible_check_mode and __options.restore_action == 'restore'
