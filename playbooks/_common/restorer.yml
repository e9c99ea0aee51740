---
# SPDX-License-Identifier: Apache-2.0
# `restorer` is a superuser that only a restore or an import has, on the primary for as long as that takes. __restorer: present, or absent.
- name: Open or close PostgreSQL to the backup host
  hosts: "postgresql{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  module_defaults:
    community.postgresql.postgresql_user:
      login_unix_socket: /var/run/postgresql
      login_port: "{{ cluster_plan.ports.postgresql }}"
      login_user: postgres
      login_db: postgres
  tasks:
    - name: Refuse without a host that keeps backups
      ansible.builtin.assert:
        that: groups['backup'] | default([]) | length > 0
        fail_msg: "The first host of the group backup keeps dumps and archives, but the group is empty. Nothing was changed."
        quiet: true
      run_once: true

    # Again at the end: another member may lead by then.
    - name: Ask Patroni who leads
      ansible.builtin.import_tasks: tasks/find_leader.yml

    - name: Make a password for this run
      ansible.builtin.set_fact:
        __restorer_password: "{{ lookup('ansible.builtin.password', '/dev/null', length=40, chars=['ascii_letters', 'digits']) }}"
      no_log: true
      run_once: true
      when: __restorer == 'present' and not ansible_check_mode

    # The password expires, so that a killed run leaves no way in.
    - name: Create the temporary user
      community.postgresql.postgresql_user:
        name: restorer
        password: "{{ __restorer_password }}"
        role_attr_flags: LOGIN,SUPERUSER
        expires: "{{ '%Y-%m-%d %H:%M:%S+00' | strftime(now().timestamp() | int + 86400, utc=true) }}"
      no_log: true
      when:
        - __restorer == 'present' and not ansible_check_mode
        - __asked_patroni.result.leader | default('') == inventory_hostname

    - name: Remove the temporary user
      community.postgresql.postgresql_user:
        name: restorer
        state: absent
      when: __restorer == 'absent' and __asked_patroni.result.leader | default('') == inventory_hostname
