---
# SPDX-License-Identifier: Apache-2.0
# Before the packages: what PostgreSQL's must find when they come.
- name: packages | Write the host's own files
  holdfast.persistence.files:
    files: "{{ __host_files }}"

- name: packages | See which packages are missing
  ansible.builtin.command:
    argv: "{{ ['dpkg-query', '--show', '--showformat', '${Package} ${db:Status-Status}\\n'] + cluster_packages }}"
  register: __host_dpkg
  check_mode: false
  changed_when: false
  # 1: it does not know one of them.
  failed_when: __host_dpkg.rc not in [0, 1]

- name: packages | Install what is missing
  vars:
    __host_installed: "{{ __host_dpkg.stdout_lines | select('match', '.* installed$') | map('split', ' ') | map('first') | list }}"
    __host_missing: "{{ cluster_packages | difference(__host_installed) }}"
  when: __host_missing | length > 0
  block:
    # policy-rc.d 101: nothing starts before it has its configuration. The lists are always fetched anew: a young time
    # stamp says nothing about their content (images are shipped with emptied lists).
    - name: packages | Install all packages in one transaction
      ansible.builtin.apt:
        name: "{{ __host_missing }}"
        install_recommends: false
        policy_rc_d: 101
        update_cache: true
        lock_timeout: 300
      when: not ansible_check_mode

    # A bare host has no package lists yet, and check mode must not fetch any.
    - name: packages | Show what would be installed
      ansible.builtin.debug:
        msg: "Would install {{ __host_missing | sort | join(', ') }}"
      changed_when: true
      when: ansible_check_mode

# Debian's unit of PgBouncer runs as postgres, who is the superuser of a PostgreSQL on the same host.
- name: packages | Create the users that no package brings
  ansible.builtin.user:
    name: "{{ item }}"
    system: true
    home: /nonexistent
    create_home: false
    shell: /usr/sbin/nologin
  loop: "{{ (['pgbouncer'] if 'balancer' in group_names else []) + (['holdfast-backup'] if 'backup' in group_names else []) }}"
