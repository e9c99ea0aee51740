---
# SPDX-License-Identifier: Apache-2.0
# The apt of a killed run may still work, and a host that lost its power has packages that are half installed. Until they are whole, programs
# such as openssl don't start, and nothing else can be asked of the host. Commands, since Ansible's module for apt needs such packages, too.
- name: Finish the packages of an interrupted upgrade
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tasks:
    - name: Look for an upgrade that was interrupted
      ansible.builtin.stat:
        path: /etc/holdfast/upgrading
        get_checksum: false
      register: __release_marker
      # Preflight says what to do about a host that does not answer.
      ignore_unreachable: true

    - name: Wait until no apt works, and ask whether the packages are whole
      ansible.builtin.command:
        argv: [apt-get, --option, DPkg::Lock::Timeout=3600, check]
      register: __release_checked
      # `check` only reads.
      changed_when: false
      when: __release_marker.stat.exists | default(false)
      # 100: dpkg was interrupted, or a package lacks another one.
      failed_when: __release_checked.rc not in [0, 100]

    - name: Finish the packages that are half installed
      when: __release_checked.rc | default(0) != 0
      environment:
        DEBIAN_FRONTEND: noninteractive
        NEEDRESTART_MODE: l
        APT_LISTCHANGES_FRONTEND: none
      block:
        - name: Configure what is unpacked
          ansible.builtin.command:
            argv: [dpkg, --force-confdef, --force-confold, --configure, --pending]
          register: __release_configured
          changed_when: true
          # 1: some wait for packages that the next task brings.
          failed_when: __release_configured.rc not in [0, 1]

        - name: Install what the packages lack
          ansible.builtin.command:
            argv: [apt-get, --yes, --fix-broken, --option, "Dpkg::Options::=--force-confdef", --option, "Dpkg::Options::=--force-confold", install]
          changed_when: true
