---
# SPDX-License-Identifier: Apache-2.0
# __release, the same on every host: `first`, the hosts that go before another member leads PostgreSQL, and `last`, the one that led.
- name: Plan the way to the next release
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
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
      register: __release_status

    - name: Measure the room for packages
      holdfast.persistence._host_probe:
        paths: [/usr]
      register: __release_space

    - name: Look at the package sources
      holdfast.persistence._apt_release:
        former: "{{ cluster_plan.release }}"
        release: "{{ __options.upgrade_to }}"
      # A look: the sources change when the host's turn comes.
      check_mode: true
      changed_when: false
      register: __release_sources

    - name: Ask who leads PostgreSQL
      ansible.builtin.include_tasks: ../_common/tasks/find_leader.yml
      when: groups['postgresql'] | default([]) | length > 0

    - name: Plan the order
      ansible.builtin.set_fact:
        __release: "{{ lookup('holdfast.persistence._decide', 'release_upgrade') }}"

    - name: Refuse what stands in the way
      ansible.builtin.assert:
        that: __release.problems | length == 0
        fail_msg: "Nothing was changed. {{ __release.problems | join('; ') }}."
        quiet: true
      run_once: true

    - name: Show the way
      ansible.builtin.debug:
        msg: "{{ __release.announcement }}"
      changed_when: ansible_check_mode and (__release.first + __release.last) | length > 0
      run_once: true

    # The release of a host no longer says which PostgreSQL the cluster has.
    - name: Note which PostgreSQL the cluster has
      ansible.builtin.include_role:
        name: holdfast.persistence.cluster
        tasks_from: remember.yml
      when: (__release.first + __release.last) | length > 0

    # Both sides of a backup need the same version: it stays until every host can have the next one.
    - name: Hold pgBackRest's version
      ansible.builtin.dpkg_selections:
        name: pgbackrest
        selection: hold
      when:
        - cluster_plan.archiving and group_names | intersect(['postgresql', 'backup']) | length > 0
        - (__release.first + __release.last) | length > 0
