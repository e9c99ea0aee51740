---
# SPDX-License-Identifier: Apache-2.0
# Renders PgBouncer's configuration as the role does, for one Debian release and ports of loopback, into a folder.
- name: Render PgBouncer's configuration
  hosts: node1
  gather_facts: false
  vars:
    ansible_connection: local
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    cluster_platform: "{{ cluster_platforms[suite] }}"
  vars_files:
    - ../../roles/cluster/defaults/main.yml
    - ../../roles/cluster/vars/main/applications.yml
    - ../../roles/cluster/vars/main/groups.yml
    - ../../roles/cluster/vars/main/platforms.yml
    - ../../roles/cluster/vars/main/ports.yml
    - ../../roles/cluster/vars/main/timings.yml
    - ../../roles/haproxy/defaults/main.yml
    - ../../roles/pgbouncer/defaults/main.yml
    - ../../roles/pgbouncer/vars/main.yml
  tasks:
    - name: Render
      ansible.builtin.copy:
        content: "{{ lookup('ansible.builtin.template', playbook_dir ~ '/../../roles/pgbouncer/templates/' ~ item ~ '.j2') }}"
        dest: "{{ folder }}/{{ item }}"
        mode: "0600"
      loop: [pgbouncer.ini, hba.conf]
      vars:
        cluster_ports:
          pgbouncer: 6432
          haproxy_read_write: "{{ haproxy_port }}"
          haproxy_read_only: "{{ haproxy_port }}"
          haproxy_synchronous: "{{ haproxy_port }}"
