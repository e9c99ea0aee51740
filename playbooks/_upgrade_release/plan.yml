---
# SPDX-License-Identifier: Apache-2.0
# __upgrade_plan, the same on every host: `first`, the hosts that go before another member leads PostgreSQL, and `last`, the one that led.
- name: Plan the way to the next release
  hosts: "all{{ ['standalone', 'application'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  roles:
    - role: holdfast.persistence.cluster
  tasks:
    - name: Look at addresses, and at long work
      holdfast.persistence._status:
        query: host
      register: __upgrade_status

    - name: Measure the room for packages
      holdfast.persistence._host_probe:
        paths: [/usr]
      register: __upgrade_room

    - name: Look at the package sources
      holdfast.persistence._apt_release:
        former: "{{ cluster_plan.release }}"
        release: "{{ __options.upgrade_to }}"
      # A look: the sources change when the host's turn comes.
      check_mode: true
      changed_when: false
      register: __upgrade_sources

    - name: Ask who leads PostgreSQL
      ansible.builtin.include_tasks: ../_common/tasks/find_leader.yml
      when: groups['postgresql'] | default([]) | length > 0

    - name: Put what was found together
      ansible.builtin.set_fact:
        __upgrade_found:
          groups: "{{ group_names }}"
          release: "{{ cluster_plan.release }}"
          begun: "{{ __upgrade_begun.stat.exists }}"
          has_address: "{{ cluster_plan.vip != '' and cluster_plan.vip in __upgrade_status.addresses }}"
          free_mib: "{{ __upgrade_room.filesystems[0].free_mib }}"
          foreign: "{{ __upgrade_sources.foreign }}"
          work: "{{ __upgrade_status.work | map(attribute='text') }}"

    - name: Plan the order
      ansible.builtin.set_fact:
        __upgrade_plan: "{{ __upgrade_all | holdfast.persistence._release_order(__options.upgrade_to, cluster_platforms | list, __upgrade_leader) }}"
      vars:
        __upgrade_all: "{{ dict(ansible_play_hosts_all | zip(ansible_play_hosts_all | map('extract', hostvars) | map(attribute='__upgrade_found'))) }}"
        __upgrade_leader: "{{ (__asked_patroni.result | default({})).leader | default('') }}"

    - name: Refuse what stands in the way
      ansible.builtin.assert:
        that: __upgrade_plan.problems | length == 0
        fail_msg: "Nothing was changed. {{ __upgrade_plan.problems | join('; ') }}."
        quiet: true
      run_once: true

    - name: Show the way
      ansible.builtin.debug:
        msg: >-
          {{ 'All hosts have Debian ' ~ __options.upgrade_to ~ ' already.' if __upgrade_ordered | length == 0 else
             'To Debian ' ~ __options.upgrade_to ~ ', in this order: ' ~ __upgrade_ordered | join(', ') ~ '. Until all are through Patroni has members of two '
             ~ 'releases, and PostgreSQL stays at ' ~ cluster_plan.platform.postgresql.version ~ '.' }}
      vars:
        __upgrade_ordered: "{{ __upgrade_plan.first + __upgrade_plan.last }}"
      changed_when: ansible_check_mode and __upgrade_ordered | length > 0
      run_once: true

    # The release of a host no longer says which PostgreSQL the cluster has.
    - name: Note which PostgreSQL the cluster has
      ansible.builtin.include_role:
        name: holdfast.persistence.cluster
        tasks_from: remember.yml
      when: (__upgrade_plan.first + __upgrade_plan.last) | length > 0

    # Both sides of a backup need the same version: it stays until every host can have the next one.
    - name: Hold pgBackRest's version
      ansible.builtin.dpkg_selections:
        name: pgbackrest
        selection: hold
      when:
        - cluster_plan.archiving and group_names | intersect(['postgresql', 'backup']) | length > 0
        - (__upgrade_plan.first + __upgrade_plan.last) | length > 0
