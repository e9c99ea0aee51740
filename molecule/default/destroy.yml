---
# SPDX-License-Identifier: Apache-2.0
- name: Destroy the lab
  hosts: localhost
  gather_facts: false
  vars:
    ansible_connection: local
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    ansible_become: false
    lab_hosts: "{{ groups['all'] | sort }}"
    lab_tools: "{{ playbook_dir }}/../../tools"
  tasks:
    - name: Remove the hosts
      community.docker.docker_container:
        name: "{{ lab_name }}-{{ item }}"
        state: absent
        force_kill: true
        keep_volumes: false
      loop: "{{ lab_hosts }}"

    - name: Remove the network
      community.docker.docker_network:
        name: "{{ lab_name }}"
        state: absent

    - name: Cache the downloaded packages for the next lab
      ansible.builtin.command:
        argv: ["{{ lab_tools }}/apt-cache", keep, "{{ lab_suite }}", "{{ lab_name }}-{{ item }}"]
      loop: "{{ lab_hosts }}"
      changed_when: false

    - name: Remove secrets and connection data
      ansible.builtin.file:
        path: "{{ lab_dir }}"
        state: absent
