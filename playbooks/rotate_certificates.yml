---
# SPDX-License-Identifier: Apache-2.0
# New certificates for every server, rolled without a dropped connection. With `-e rotate_certificates_ca=STEP` the authority is
# replaced, too, in three runs: `begin`, all trust the old and the new one; `switch`, certificates are by the new one; `finish`, nobody
# trusts the old one. Each run ends when it is proven on every server. Safe to interrupt; run the same step again.
- name: Know what is asked for
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: rotate_certificates

- name: One run at a time
  ansible.builtin.import_playbook: _common/lock.yml

- name: Take the step on the controller
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Require all hosts for a CA rotation
      ansible.builtin.assert:
        that: not (__options.rotate_certificates_ca and cluster_plan.hosts_down | intersect(cluster_plan.managed_hosts))
        fail_msg: >-
          Nothing was changed. A CA rotation restarts etcd, and could lock out {{ cluster_plan.hosts_down | join(', ') }} (cluster_hosts_down).
          Start or replace the host first.
        quiet: true
      run_once: true

    - name: Take the step of the rotation
      ansible.builtin.include_role:
        name: holdfast.persistence.tls
        tasks_from: rotate.yml
      vars:
        tls_rotation_step: "{{ __options.rotate_certificates_ca or 'leaves' }}"

- name: Place what the step asks for
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Apply the role tls
      ansible.builtin.import_role:
        name: holdfast.persistence.tls
        rolespec_validate: false

# New certificates are read for every connection, the trusted ones at the start only.
- name: See who leads etcd
  hosts: "etcd{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  module_defaults:
    group/holdfast.persistence.etcd: "{{ lookup('holdfast.persistence._reveal', cluster_plan.etcd.connection) }}"
  tasks:
    - name: Ask etcd
      holdfast.persistence.etcd_cluster_info:
        patience: 30
      register: __rotate_etcd
      run_once: true

    # Each restart of a leader costs an election; last, there is one.
    - name: Put etcd's leader last
      ansible.builtin.group_by:
        key: "__rotate_etcd_{{ 'leader' if inventory_hostname == __rotate_etcd.cluster.leader else 'follower' }}"
      changed_when: false

- name: Followers of etcd, one at a time
  hosts: __rotate_etcd_follower
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Apply the role etcd
      ansible.builtin.import_role:
        name: holdfast.persistence.etcd
        rolespec_validate: false

- name: Leader of etcd
  hosts: __rotate_etcd_leader
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Apply the role etcd
      ansible.builtin.import_role:
        name: holdfast.persistence.etcd
        rolespec_validate: false

- name: The other servers, one host at a time
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  serial: 1
  roles:
    - role: holdfast.persistence.cluster
  tasks:
    - name: Patroni and PostgreSQL
      ansible.builtin.include_role:
        name: holdfast.persistence.patroni
        tasks_from: configure.yml
      when: "'postgresql' in group_names"

    - name: Backups
      ansible.builtin.include_role:
        name: holdfast.persistence.pgbackrest
        rolespec_validate: false
      when: group_names | intersect(['postgresql', 'backup']) | length > 0

    - name: Pools
      ansible.builtin.include_role:
        name: holdfast.persistence.pgbouncer
        rolespec_validate: false
      when: "'balancer' in group_names"

    - name: Routing
      ansible.builtin.include_role:
        name: holdfast.persistence.haproxy
        rolespec_validate: false
      when: "'balancer' in group_names"

    - name: Valkey
      ansible.builtin.include_role:
        name: holdfast.persistence.valkey
        tasks_from: configure.yml
      when: "'valkey' in group_names"

    - name: Metrics and alerts
      ansible.builtin.include_role:
        name: holdfast.persistence.monitoring
        rolespec_validate: false
      when: cluster_plan.monitoring.enabled

    - name: Prove that every server shows the right certificate
      ansible.builtin.include_role:
        name: holdfast.persistence.tls
        tasks_from: check.yml

- name: The step is done
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Leave the rotation open for the hosts that are down
      when: cluster_plan.hosts_down | intersect(cluster_plan.managed_hosts) | length > 0
      block:
        - name: Explain how to complete the rotation
          ansible.builtin.debug:
            msg: >-
              The running hosts have new certificates. To complete the rotation, run this playbook again when
              {{ cluster_plan.hosts_down | join(', ') }} is back.
          run_once: true

        - name: End the play
          ansible.builtin.meta: end_play

    - name: Record that the step is done
      ansible.builtin.include_role:
        name: holdfast.persistence.tls
        tasks_from: proven.yml
      vars:
        tls_rotation_step: "{{ __options.rotate_certificates_ca or 'leaves' }}"

    - name: Tell what comes next
      ansible.builtin.debug:
        msg: >-
          {{ {'begin': 'Give applications the file ca.crt, which has both authorities; then run this playbook with rotate_certificates_ca=switch.',
              'switch': 'Give people and applications their new certificates; then run this playbook with rotate_certificates_ca=finish.',
              'finish': 'No server trusts the old authority any more.'}[__options.rotate_certificates_ca] | default('Every server uses its new certificate.') }}
      run_once: true
