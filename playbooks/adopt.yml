---
# SPDX-License-Identifier: Apache-2.0
# Migrates a standalone PostgreSQL server with the Debian layout to a new cluster: `-e confirm_adopt=<cluster_name>`. Put the server in the `standalone`
# group and the cluster hosts in the usual groups. The cluster replicates from the server and is promoted once the server has stopped. The original data is
# never modified.
# Use --check to list any blockers. Rerun the playbook to resume after an interruption.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: adopt

- name: Check the prerequisites for adopting the server
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  any_errors_fatal: true
  tasks:
    - name: Require confirmation and validate the inventory
      ansible.builtin.assert:
        that:
          - __options.confirm_adopt == cluster_plan.name or ansible_check_mode
          - groups['standalone'] | default([]) | length == 1
          - groups['standalone'] | default([]) | intersect(groups['postgresql']) | length == 0
          - cluster_plan.patroni.standby_cluster | length == 0
        fail_msg: >-
          Nothing was changed. This playbook stops PostgreSQL on {{ groups['standalone'] | default(['the standalone host']) | join(', ') }} and promotes the
          cluster '{{ cluster_plan.name }}' in its place. Make sure that the standalone group contains a single host, that this host is in no other group, and
          that patroni_standby_cluster is not set. Then rerun the playbook with -e confirm_adopt={{ cluster_plan.name }} (confirm_adopt is
          '{{ __options.confirm_adopt }}').
        quiet: true
      run_once: true

# The cluster is usually new, and its secrets and CAs are only created after a preflight.
- name: Run preflight checks
  ansible.builtin.import_playbook: _common/preflight.yml

- name: Resolve the inventory
  ansible.builtin.import_playbook: _common/resolve.yml

- name: Check the preconditions
  ansible.builtin.import_playbook: _common/preconditions.yml
  vars:
    __action: reconfigure

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Inspect the target cluster
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  tasks:
    # Text indexes depend on glibc collations, so index scans may miss rows under a different version.
    - name: Read the glibc version
      ansible.builtin.command:
        argv: [getconf, GNU_LIBC_VERSION]
      register: __adopt_glibc
      changed_when: false
      check_mode: false

    # A standby cluster whose creation was interrupted does not start at boot.
    - name: Check whether the cluster was created
      ansible.builtin.shell:
        cmd: >-
          test -e /etc/patroni/config.yml
          && { systemctl is-enabled patroni.service || ! grep --quiet '"standby_cluster": {' /etc/patroni/config.yml; }
      register: __adopt_configured
      changed_when: false
      failed_when: __adopt_configured.rc not in [0, 1]
      check_mode: false

    - name: Find the Patroni leader
      holdfast.persistence.patroni_cluster_info:
        wait: 30
      register: __adopt_cluster
      when: __adopt_configured.rc == 0

    - name: Record whether the cluster is already promoted
      ansible.builtin.set_fact:
        # If the cluster already has a primary, the adoption is either complete or must not be started.
        __adopt_done: "{{ 'leader' in (__adopt_cluster.members | default([]) | map(attribute='role')) }}"

- name: Prepare the standalone server for replication
  hosts: standalone
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  vars:
    __adopt: "{{ hostvars[groups['postgresql'][0]] }}"
    __preflight_verdict: "{{ __adopt.__preflight_verdict }}"
  module_defaults:
    holdfast.persistence._postgresql_standalone: &standalone
      version: "{{ __adopt.cluster_plan.platform.postgresql.version | string }}"
      name: "{{ __options.adopt_name }}"
      certificate: "{{ cluster_plan.tls_dir }}/standalone.pem"
  tasks:
    # A cluster that site.yml created also has a primary, but none of the server's data.
    - name: Verify that an earlier run completed the cutover
      when: __adopt.__adopt_done
      block:
        - name: Check whether the server would still have to be stopped
          holdfast.persistence._postgresql_standalone:
            state: stopped
          check_mode: true
          changed_when: false
          register: __adopt_source

        - name: Require a server that was stopped for the cutover
          ansible.builtin.assert:
            that: __adopt_source.adopted and __adopt_source.status != 'online'
            fail_msg: >-
              Nothing was changed. The cluster '{{ __adopt.cluster_plan.name }}' already has a primary, but it has not taken over from
              {{ inventory_hostname }}, where PostgreSQL is {{ __adopt_source.status }} instead of stopped and disabled by this playbook.
              Adopt the server into new hosts, or run destroy.yml first if you do not need the cluster's data.
            quiet: true

    - name: Check that the server can be adopted
      holdfast.persistence._postgresql_standalone:
        state: checked
        target:
          version: "{{ __adopt.cluster_plan.platform.postgresql.version | string }}"
          settings: "{{ __adopt.cluster_plan.patroni.dynamic.postgresql.parameters }}"
          glibc: "{{ __adopt.__adopt_glibc.stdout.split() | last }}"
        accept: "{{ __options.adopt_accept }}"
      register: __adopt_checked
      when: not __adopt.__adopt_done

    - name: Show the settings to add to the inventory
      ansible.builtin.debug:
        msg: "{{ __adopt_checked.settings }}"
      when: __adopt_checked.settings is defined

    - name: Issue a certificate for the standalone server from the cluster CA
      holdfast.persistence._tls_files:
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
        password: "{{ lookup('holdfast.persistence._secret_value', cluster_plan.postgresql_replication_password) }}"
      when: not __adopt.__adopt_done

- name: Deploy the cluster as a standby of the standalone server
  ansible.builtin.import_playbook: site.yml
  vars:
    patroni_standby_cluster:
      host: "{{ hostvars[groups['standalone'][0]].cluster_plan.address }}"
      port: "{{ hostvars[groups['standalone'][0]].__adopt_checked.port }}"
  when: not ansible_check_mode and not hostvars[groups['postgresql'][0]].__adopt_done

- name: Check the preconditions for the cutover
  ansible.builtin.import_playbook: _common/preconditions.yml
  vars:
    __action: promote
  when: not ansible_check_mode and not hostvars[groups['postgresql'][0]].__adopt_done

# Avoid delegate_to, which connects to the wrong host if ansible_host is derived from inventory_hostname.
- name: Stop the standalone server and promote the cluster
  hosts: postgresql:standalone
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  vars:
    __adopt: "{{ hostvars[groups['postgresql'][0]] }}"
  module_defaults:
    holdfast.persistence._postgresql_standalone: *standalone
  tasks:
    - name: Cut over to the new cluster
      when: not ansible_check_mode and not __adopt.__adopt_done
      block:
        - name: Find the leader
          holdfast.persistence.patroni_cluster_info:
            wait: 30
            expect: {leader: true}
          module_defaults: &patroni
            group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection | default({}) }}"
          register: __adopt_cluster
          when: inventory_hostname == groups['postgresql'][0]

        - name: Stop the standalone server after all WAL has been sent
          holdfast.persistence._postgresql_standalone:
            state: stopped
          register: __adopt_end
          when: "'standalone' in group_names"

        - name: Promote the cluster, or roll back to the standalone server
          vars:
            __adopt_promotion: "{{ hostvars[__adopt.__adopt_cluster.leader].__role_change }}"
          block:
            - name: Wait for the remaining WAL and promote the cluster
              holdfast.persistence._patroni_standby:
                state: primary
                checkpoint: "{{ hostvars[groups['standalone'][0]].__adopt_end.position }}"
                wait: 30
                port: "{{ cluster_plan.ports.postgresql }}"
              module_defaults: *patroni
              register: __role_change
              when: inventory_hostname == __adopt.__adopt_cluster.leader
          rescue:
            # If Patroni may have received the promotion request, the old server must stay down.
            - name: Restart the standalone server
              holdfast.persistence._postgresql_standalone:
                state: started
              when: "'standalone' in group_names and __adopt_promotion is not changed and __adopt_promotion.module_stderr is not defined"

            - name: Report the failure
              ansible.builtin.fail:
                msg: >-
                  The cutover to the new cluster failed: {{ __adopt_promotion.msg }}.
                  {{ 'It may have been promoted, so the standalone server stays down. Rerun the playbook.'
                     if __adopt_promotion is changed or __adopt_promotion.module_stderr is defined else 'The standalone server is running again, unchanged.' }}
              when: "'standalone' in group_names"

- name: Apply the inventory settings to the cluster
  ansible.builtin.import_playbook: site.yml
  when: not ansible_check_mode

- name: Report the result
  hosts: standalone
  gather_facts: false
  strategy: ansible.builtin.linear
  tasks:
    - name: Report the result
      ansible.builtin.debug:
        msg: >-
          {{ 'Nothing to do: the cluster is already promoted.' if hostvars[groups['postgresql'][0]].__adopt_done else
             'The cluster took over at LSN ' ~ (__adopt_end.position | default('')) ~ '. The old server is stopped and disabled; '
             ~ 'its data and configuration are unchanged. Point applications at PgBouncer, then remove the host from the standalone group.' }}
      when: not ansible_check_mode
