---
# SPDX-License-Identifier: Apache-2.0
# Takes a standalone PostgreSQL of Debian's layout into a new cluster: `-e confirm_adopt=<cluster_name>`. Its host is in the group
# `standalone` of the inventory, the cluster's hosts are in the usual ones. With --check it only says what prevents an adoption.
# The cluster follows it first; then it stops, and the cluster leads. Run it again after an interruption. Its data is never touched.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: adopt

- name: Refuse while etcd takes no writes
  ansible.builtin.import_playbook: _common/check_etcd_alarms.yml

- name: One run at a time
  ansible.builtin.import_playbook: _common/lock.yml

- name: Look at the cluster that takes over
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  tasks:
    - name: Gather facts
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster
        rolespec_validate: false

    - name: Refuse without a confirmation, and what can't be meant
      ansible.builtin.assert:
        that:
          - __options.confirm_adopt == cluster_plan.name or ansible_check_mode
          - groups['standalone'] | default([]) | length == 1
          - groups['standalone'] | default([]) | intersect(groups['postgresql']) | length == 0
          - cluster_plan.patroni.standby_cluster | length == 0
        fail_msg: >-
          Nothing was changed. This playbook stops the PostgreSQL of {{ groups['standalone'] | default(['the group standalone']) | join(', ') }}
          and lets the cluster '{{ cluster_plan.name }}' take over (confirm_adopt is '{{ __options.confirm_adopt }}'). It needs one host in the
          group standalone that is in no other, and no patroni_standby_cluster. To do that, run the playbook again with:
          -e confirm_adopt={{ cluster_plan.name }}
        quiet: true
      run_once: true

    # Indexes over text are sorted by the C library: another version may find rows no more.
    - name: Read the version of the C library
      ansible.builtin.command:
        argv: [getconf, GNU_LIBC_VERSION]
      register: __adopt_glibc
      changed_when: false
      check_mode: false

    - name: See whether the cluster was made
      ansible.builtin.stat:
        path: /etc/patroni/config.yml
        get_checksum: false
        get_mime: false
      register: __adopt_configured

    - name: Ask who leads
      holdfast.persistence.patroni_cluster_info:
        wait: 30
      register: __adopt_cluster
      when: __adopt_configured.stat.exists

    - name: Keep what the other plays need
      ansible.builtin.set_fact:
        # A cluster that leads before this run has finished the adoption, or was never to begin it.
        __adopt_done: "{{ 'leader' in (__adopt_cluster.members | default([]) | map(attribute='role')) }}"
        __adopt_glibc_version: "{{ __adopt_glibc.stdout.split() | last }}"

- name: Make the cluster follow the standalone server
  hosts: standalone
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  vars:
    __adopt: "{{ hostvars[groups['postgresql'][0]] }}"
  module_defaults:
    holdfast.persistence._postgresql_standalone: &standalone
      version: "{{ __adopt.cluster_plan.platform.postgresql.version | string }}"
      name: "{{ __options.adopt_name }}"
      certificate: "{{ cluster_plan.tls_dir }}/standalone.pem"
  tasks:
    - name: Refuse what prevents an adoption
      holdfast.persistence._postgresql_standalone:
        state: checked
        target:
          version: "{{ __adopt.cluster_plan.platform.postgresql.version | string }}"
          settings: "{{ __adopt.cluster_plan.patroni.dynamic.postgresql.parameters }}"
          glibc: "{{ __adopt.__adopt_glibc_version }}"
        accept: "{{ __options.adopt_accept }}"
      register: __adopt_look
      when: not __adopt.__adopt_done

    - name: Show which settings the inventory should declare
      ansible.builtin.debug:
        msg: "{{ __adopt_look.settings }}"
      when: __adopt_look.settings is defined

    - name: Issue a certificate of the cluster's CA for the standalone server
      holdfast.persistence._tls_files:
        provider: "{{ cluster_plan.tls.provider }}"
        folder: "{{ cluster_plan.tls.folder }}"
        dest: "{{ cluster_plan.tls_dir }}"
        host: "{{ inventory_hostname }}"
        organization: "{{ cluster_plan.name }}"
        certificates:
          - service: standalone
            common_name: "{{ inventory_hostname }}"
            names: ["{{ inventory_hostname }}", "{{ cluster_plan.address }}"]
            owner: postgres
      when: not __adopt.__adopt_done

    - name: Allow the cluster's hosts to replicate from the standalone server
      holdfast.persistence._postgresql_standalone:
        state: followable
        followers: "{{ __adopt.cluster_plan.patroni.member_networks }}"
        password: "{{ lookup('holdfast.persistence._reveal', cluster_plan.postgresql_replication_password) }}"
      when: not __adopt.__adopt_done

- name: Bring the cluster up as a standby of the standalone server
  ansible.builtin.import_playbook: site.yml
  vars:
    patroni_standby_cluster:
      host: "{{ hostvars[groups['standalone'][0]].cluster_plan.address }}"
      port: "{{ hostvars[groups['standalone'][0]].__adopt_look.port }}"
  when: not ansible_check_mode and not hostvars[groups['postgresql'][0]].__adopt_done

- name: Stop the standalone server once all writes are sent
  hosts: standalone
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  vars:
    __adopt: "{{ hostvars[groups['postgresql'][0]] }}"
  module_defaults:
    holdfast.persistence._postgresql_standalone: *standalone
  tasks:
    - name: Stop the standalone server
      holdfast.persistence._postgresql_standalone:
        state: stopped
      register: __adopt_end
      when: not ansible_check_mode and not __adopt.__adopt_done

- name: Promote the cluster
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __adopt_end: "{{ hostvars[groups['standalone'][0]].__adopt_end }}"
    __adopt_wanted: "{{ not ansible_check_mode and not __adopt_done }}"
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
    community.postgresql.postgresql_query:
      login_unix_socket: /var/run/postgresql
      login_port: "{{ cluster_plan.ports.postgresql }}"
      login_user: postgres
      login_db: postgres
  tasks:
    - name: Take over
      when: __adopt_wanted
      block:
        - name: Ask who leads the standby
          holdfast.persistence.patroni_cluster_info:
            wait: 30
          register: __adopt_leader

        - name: Wait until all writes have arrived
          community.postgresql.postgresql_query:
            query: SELECT pg_last_wal_replay_lsn() > %s::pg_lsn AS arrived, pg_last_wal_replay_lsn()::text AS position
            positional_args: ["{{ __adopt_end.position }}"]
          register: __adopt_arrived
          until: __adopt_arrived.query_result[0].arrived
          retries: 30
          delay: 0
          when: inventory_hostname == __adopt_leader.leader

        - name: Lead
          holdfast.persistence.patroni_config:
            config: {standby_cluster: null}
          when: inventory_hostname == __adopt_leader.leader

        - name: Wait until the new primary takes writes
          community.postgresql.postgresql_query:
            query: SELECT pg_is_in_recovery() AS replica
          register: __adopt_leads
          until: not __adopt_leads.query_result[0].replica
          retries: 150
          delay: 0
          when: inventory_hostname == __adopt_leader.leader
      rescue:
        - name: Remember that the cluster did not take over
          ansible.builtin.set_fact:
            # Once the cluster was told to lead there is no way back, only forward.
            __adopt_back: "{{ __adopt_leads is not defined }}"

- name: Go back where the cluster could not take over
  hosts: standalone
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  vars:
    __adopt: "{{ hostvars[groups['postgresql'][0]] }}"
    __adopt_failed: >-
      {{ groups['postgresql'] | map('extract', hostvars) | selectattr('__adopt_back', 'defined') | map(attribute='__adopt_back') }}
  module_defaults:
    holdfast.persistence._postgresql_standalone: *standalone
  tasks:
    - name: Start the standalone server again
      holdfast.persistence._postgresql_standalone:
        state: started
      when: __adopt_failed | length > 0 and __adopt_failed is all

    - name: Show what to do next
      ansible.builtin.fail:
        msg: >-
          The cluster did not take over; the message above names the reason.
          {{ 'The standalone server runs again, unchanged.' if __adopt_failed is all else
             'The cluster was promoted already: read its journal (journalctl -u patroni), then run this playbook again.' }}
      when: __adopt_failed | length > 0

- name: Declare what the inventory says
  ansible.builtin.import_playbook: site.yml
  when: not ansible_check_mode

- name: Tell what was done
  hosts: standalone
  gather_facts: false
  strategy: ansible.builtin.linear
  tasks:
    - name: Tell what was done
      ansible.builtin.debug:
        msg: >-
          {{ 'Nothing to do: the cluster already leads.' if hostvars[groups['postgresql'][0]].__adopt_done else
             'The cluster continues its data from ' ~ (__adopt_end.position | default('')) ~ '. The old server is stopped and disabled; '
             ~ 'its data and configuration are unchanged. Point applications to the pools, then take the host out of the group standalone.' }}
      when: not ansible_check_mode
