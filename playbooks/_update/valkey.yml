---
# SPDX-License-Identifier: Apache-2.0
- name: Upgrade Valkey's packages, the servers run on
  hosts: valkey
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [valkey]
  roles:
    - role: holdfast.persistence.cluster
  tasks:
    - name: Know where packages come from
      ansible.builtin.include_role:
        name: holdfast.persistence.host
        tasks_from: sources.yml

    - name: Upgrade the packages
      ansible.builtin.apt:
        name: "{{ cluster_plan.platform.packages.valkey }}"
        state: latest # noqa: package-latest
        # The suite may have been added a moment ago.
        update_cache: true
        lock_timeout: 300
        # The package would restart all servers of the host at once.
        policy_rc_d: 101
      when: __options.update_packages

- name: Restart what runs an old program, replicas first
  ansible.builtin.import_playbook: ../_site/valkey.yml
