---
# SPDX-License-Identifier: Apache-2.0
- name: Create the lab's hosts
  hosts: localhost
  gather_facts: false
  vars:
    ansible_connection: local
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    lab_hosts: "{{ groups['all'] | sort }}"
    lab_tools: "{{ playbook_dir }}/../../tools"
    # On this machine nobody becomes anybody, whatever the hosts need.
    ansible_become: false
  tasks:
    - name: Make the base image
      ansible.builtin.command:
        argv: ["{{ lab_tools }}/image", "{{ lab_suite }}", "{{ lab_connection }}"]
      register: lab_image
      changed_when: "'making the base image' in lab_image.stderr"

    - name: Create the network
      community.docker.docker_network:
        name: "{{ lab_name }}"
        ipam_config:
          - subnet: "{{ lab_network }}.0/24"
            # This machine's address, which firewalls and pg_hba.conf may name.
            gateway: "{{ lab_network }}.1"
            # The engine hands out no address by itself.
            iprange: "{{ lab_network }}.240/28"
        labels: {holdfast.lab: "{{ lab_name }}"}

    - name: Lay out the package caches
      ansible.builtin.command:
        argv: ["{{ lab_tools }}/apt-cache", fill, "{{ lab_suite }}", "{{ lab_name }}-{{ item }}"]
      loop: "{{ lab_hosts }}"
      register: lab_caches
      changed_when: false

    - name: Start the hosts
      community.docker.docker_container:
        name: "{{ lab_name }}-{{ item.item }}"
        hostname: "{{ hostvars[item.item].lab_own_name if lab_connection == 'ssh' else item.item }}"
        image: "{{ lab_image.stdout }}"
        image_name_mismatch: ignore
        command: [/sbin/lab-init]
        networks:
          - name: "{{ lab_name }}"
            ipv4_address: "{{ lab_network }}.{{ hostvars[item.item].lab_last_octet[item.item] }}"
        networks_cli_compatible: true
        capabilities: [SYS_ADMIN, NET_ADMIN, SYS_PTRACE, SYS_NICE]
        security_opts: [seccomp=unconfined, apparmor=unconfined]
        cgroupns_mode: private
        stop_signal: SIGRTMIN+3
        tmpfs: [/run, /run/lock, /tmp]
        volumes:
          - "{{ item.stdout }}/archives:/var/cache/apt/archives"
          - "{{ item.stdout }}/lists:/var/lib/apt/lists"
        labels: {holdfast.lab: "{{ lab_name }}"}
        pull: never
        comparisons: {"*": ignore}
      loop: "{{ lab_caches.results }}"
      loop_control:
        label: "{{ item.item }}"

    - name: Wait until systemd has started them
      community.docker.docker_container_exec:
        container: "{{ lab_name }}-{{ item }}"
        argv: [systemctl, is-system-running, --wait]
      loop: "{{ lab_hosts }}"
      register: lab_boot
      changed_when: false
      # `starting` may still find no bus to wait on; a degraded host is up, and the roles' own checks judge what matters.
      until: lab_boot.stdout | trim in ['running', 'degraded']
      retries: 60
      delay: 1
      failed_when: lab_boot.stdout | trim not in ['running', 'degraded']

    - name: Let people in by SSH
      when: lab_connection == 'ssh'
      block:
        - name: Make a folder for the login
          ansible.builtin.file:
            path: "{{ lab_login_dir }}"
            state: directory
            mode: "0700"

        - name: Make the key
          ansible.builtin.command:
            argv: [ssh-keygen, -q, -t, ed25519, -N, "", -f, "{{ lab_login_dir }}/key"]
            creates: "{{ lab_login_dir }}/key"

        - name: Make the hosts those of a stranger
          community.docker.docker_container_exec:
            container: "{{ lab_name }}-{{ item }}"
            argv:
              - /sbin/lab-login
              - "{{ hostvars[item].ansible_user }}"
              - "{{ lab_ssh_port | string }}"
              - "{{ hostvars[item].lab_own_name }}"
              - "{{ lab_time_zone }}"
              - "{{ lab_umask }}"
            stdin: |
              {{ lab_sudo_password }}
              {{ lookup('ansible.builtin.file', lab_login_dir ~ '/key.pub') }}
          loop: "{{ lab_hosts }}"
          changed_when: false
