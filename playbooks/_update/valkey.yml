---
# SPDX-License-Identifier: Apache-2.0
- name: Upgrade the Valkey packages without restarting the servers
  hosts: valkey
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [valkey]
  roles:
    - role: holdfast.persistence.cluster
  tasks:
    - name: Configure the package sources
      ansible.builtin.include_role:
        name: holdfast.persistence.host
        tasks_from: sources.yml

    - name: Upgrade the packages
      ansible.builtin.apt:
        name: "{{ cluster_plan.platform.packages.valkey }}"
        state: latest # noqa: package-latest
        # The suite may have just been added.
        update_cache: true
        lock_timeout: 300
        # Otherwise the package would restart every instance on the host simultaneously.
        policy_rc_d: 101
      when: __options.update_packages

- name: Perform a rolling restart of Valkey to apply updates
  ansible.builtin.import_playbook: ../_site/valkey.yml
