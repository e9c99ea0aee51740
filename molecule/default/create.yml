---
# SPDX-License-Identifier: Apache-2.0
- name: Create the lab hosts
  hosts: localhost
  gather_facts: false
  vars:
    ansible_connection: local
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    lab_hosts: "{{ groups['all'] | sort }}"
    lab_tools: "{{ playbook_dir }}/../../tools"
    lab_client_ports: [5000, 5001, 5002, 6379, 6432, 7001, 7002, 26379]
    lab_is_published: "{{ lab_hosts | length == 1 and lookup('ansible.builtin.env', 'HOLDFAST_LAB_PUBLISH') == '1' }}"
    # Never escalate privileges on the controller, even if the inventory enables become.
    ansible_become: false
  tasks:
    - name: Build the base image
      ansible.builtin.command:
        argv: ["{{ lab_tools }}/build-image", "{{ lab_suite }}", "{{ lab_connection }}"]
      register: lab_image
      changed_when: "'Building the base image' in lab_image.stderr"

    - name: Create the network
      community.docker.docker_network:
        name: "{{ lab_name }}"
        ipam_config:
          - subnet: "{{ lab_network }}.0/24"
            # The controller's address, which firewall rules and pg_hba.conf may refer to.
            gateway: "{{ lab_network }}.1"
            # Keep dynamic allocation away from the static addresses.
            iprange: "{{ lab_network }}.240/28"
        labels: {holdfast.lab: "{{ lab_name }}"}

    - name: Populate the package caches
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
        published_ports: "{{ lab_client_ports | map('regex_replace', '.+', '127.0.0.1:\\g<0>:\\g<0>') if lab_is_published else [] }}"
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

    - name: Wait for the hosts to boot
      community.docker.docker_container_exec:
        container: "{{ lab_name }}-{{ item }}"
        argv: [systemctl, is-system-running, --wait]
      loop: "{{ lab_hosts }}"
      register: lab_boot
      changed_when: false
      # Retry because D-Bus may be unavailable early in the boot. A degraded host is acceptable, since the roles run their own checks.
      until: lab_boot.stdout | trim in ['running', 'degraded']
      retries: 60
      delay: 1
      failed_when: lab_boot.stdout | trim not in ['running', 'degraded']

    - name: Set up SSH access
      when: lab_connection == 'ssh'
      block:
        - name: Create the SSH key directory
          ansible.builtin.file:
            path: "{{ lab_login_dir }}"
            state: directory
            mode: "0700"

        - name: Generate the SSH key
          ansible.builtin.command:
            argv: [ssh-keygen, -q, -t, ed25519, -N, "", -f, "{{ lab_login_dir }}/key"]
            creates: "{{ lab_login_dir }}/key"

        - name: Configure the login user and non-default host settings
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
