---
# SPDX-License-Identifier: Apache-2.0
# `restorer` is a temporary superuser that exists only during a restore or import. Set __restorer to present or absent.
- name: Create or drop the temporary restore user
  hosts: "postgresql{{ ':!__left_out' if '__left_out' in groups else '' }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tasks:
    # Look up the leader again before dropping the user, because a failover may have occurred.
    - name: Find the Patroni leader
      ansible.builtin.import_tasks: tasks/find_leader.yml

    - name: Generate a temporary password
      ansible.builtin.set_fact:
        __restorer_password: "{{ lookup('ansible.builtin.password', '/dev/null', length=40, chars=['ascii_letters', 'digits']) }}"
      no_log: true
      run_once: true
      when: __restorer == 'present' and not ansible_check_mode

    # The password expires so that an interrupted run does not leave a permanent superuser login.
    - name: Create the temporary user
      holdfast.persistence.postgresql_objects:
        roles:
          - name: restorer
            password: "{{ __restorer_password }}"
            flags: [LOGIN, SUPERUSER]
            expires: "{{ '%Y-%m-%d %H:%M:%S+00' | strftime(now().timestamp() | int + 86400, utc=true) }}"
        require_primary: true
        login_port: "{{ cluster_plan.ports.postgresql }}"
      no_log: true
      when:
        - __restorer == 'present' and not ansible_check_mode
        - __asked_patroni.result.leader | default('') == inventory_hostname

    - name: Remove the temporary user
      holdfast.persistence._postgresql_retire:
        absent: [restorer]
        login_port: "{{ cluster_plan.ports.postgresql }}"
      when: __restorer == 'absent' and __asked_patroni.result.leader | default('') == inventory_hostname
