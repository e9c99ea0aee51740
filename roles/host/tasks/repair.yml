---
# SPDX-License-Identifier: Apache-2.0
# These are commands, because the module `apt` may itself need a package that is half installed. They use no plan.
- name: repair | Complete the work of an interrupted apt
  environment:
    DEBIAN_FRONTEND: noninteractive
    NEEDRESTART_MODE: l
    APT_LISTCHANGES_FRONTEND: none
    # With this, systemctl starts no service. policy-rc.d may not have reached the disk.
    SYSTEMD_OFFLINE: "1"
  block:
    - name: repair | Wait for an apt that is still running
      ansible.builtin.command:
        argv: [apt-get, --option, DPkg::Lock::Timeout=3600, check]
      register: __host_repair
      # `check` only reads.
      changed_when: false
      # 100: dpkg was interrupted, or a dependency is missing.
      failed_when: __host_repair.rc not in [0, 100]

    - name: repair | Configure the packages that are unpacked
      ansible.builtin.command:
        argv: [dpkg, --force-confdef, --force-confold, --configure, --pending]
      register: __host_repair
      changed_when: __host_repair.stdout | length > 0
      # 1: some depend on packages that the next task installs.
      failed_when: __host_repair.rc not in [0, 1]

    - name: repair | Install missing dependencies
      ansible.builtin.command:
        argv:
          - apt-get
          - --yes
          - --fix-broken
          - --no-install-recommends
          - --option=Dpkg::Options::=--force-confdef
          - --option=Dpkg::Options::=--force-confold
          - install
      register: __host_repair
      changed_when: "'Setting up' in __host_repair.stdout"
      environment:
        LC_ALL: C
