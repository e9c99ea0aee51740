---
# SPDX-License-Identifier: Apache-2.0
# One step. All hosts walk through all steps together; the step's own host acts. Nothing of the cluster runs while its files are replaced.
- name: Stop the timer that spreads Valkey's primaries
  holdfast.persistence._service:
    units:
      - name: valkey-respread.timer
        state: stopped
  when: "'valkey' in group_names"

- name: One host
  any_errors_fatal: true
  when: inventory_hostname == __release_host
  block:
    # An interrupted host is away itself; the others were healthy when it left.
    - name: Begin only while the others serve
      ansible.builtin.include_tasks: ../../_common/tasks/wait_until_healthy.yml
      when: not __release.begun

    - name: Point the package sources to the next release
      holdfast.persistence._apt_release:
        former: "{{ __release.release }}"
        release: "{{ __options.upgrade_to }}"

    - name: Fetch the packages while the host serves
      ansible.builtin.include_tasks: download.yml
      when: not __release.begun

    - name: Hand Valkey's shards over to other hosts
      ansible.builtin.include_role:
        name: holdfast.persistence.valkey
        tasks_from: leave.yml
      when: "'valkey' in group_names and not __release.begun"

    # Transactions end, and clients wait for the moment until another balancer has the virtual address.
    - name: Pause the pools
      holdfast.persistence.pgbouncer_pool:
        socket: "{{ cluster_plan.pgbouncer.socket }}"
        state: paused
        hold: "{{ __options.switchover_hold }}"
        pause_timeout: "{{ __options.switchover_pause_timeout }}"
      when: "'balancer' in group_names and not __release.begun"

    - name: Note that the upgrade begins
      holdfast.persistence._service:
        files:
          - path: /etc/holdfast/upgrading
            content: "{{ __options.upgrade_to }}\n"

    # In one breath: between the two this host has the address and refuses connections.
    - name: Close the pools, and give the virtual address away
      ansible.builtin.command:
        argv: [systemd-run, --quiet, --wait, --collect, /bin/sh, -c, systemctl stop pgbouncer.service; systemctl stop keepalived.service]
      changed_when: true
      when: "'balancer' in group_names"

    - name: Stop what runs here
      ansible.builtin.systemd_service:
        name: "{{ item }}"
        state: stopped
      loop: "{{ __release.units }}"

    - name: Upgrade all packages
      ansible.builtin.apt:
        upgrade: full
        update_cache: "{{ __release.begun }}"
        # Configuration files that this collection has written stay; new ones come from site.yml.
        dpkg_options: force-confdef,force-confold
        policy_rc_d: 101
        lock_timeout: 300
      environment:
        NEEDRESTART_MODE: l
        APT_LISTCHANGES_FRONTEND: none

    # The interpreter that was found before has none of the new release's modules.
    - name: Use the new release's Python
      ansible.builtin.set_fact:
        ansible_python_interpreter: /usr/bin/python3

    - name: Boot the host
      ansible.builtin.reboot:
        reboot_timeout: "{{ __options.upgrade_reboot_timeout }}"
        # Not the kernel's boot, which a container shares with its machine.
        boot_time_command: systemctl show --property=UserspaceTimestamp --value
        msg: Upgraded to the next release
      when: __options.upgrade_reboot

    - name: Start what runs here
      ansible.builtin.systemd_service:
        name: "{{ item }}"
        state: started
      loop: "{{ __release.units | reverse }}"

    - name: Know the new release
      ansible.builtin.include_role:
        name: holdfast.persistence.cluster
        tasks_from: refresh.yml

    - name: Wait until the host serves again
      ansible.builtin.include_tasks: ../../_common/tasks/wait_until_healthy.yml

    - name: Note that the upgrade is done
      ansible.builtin.file:
        path: /etc/holdfast/upgrading
        state: absent
  rescue:
    - name: Show how to continue
      ansible.builtin.fail:
        msg: >-
          Stopped at {{ __release_host }} ({{ ansible_failed_task.name }}): {{ ansible_failed_result.msg | default('failed') }}
          The hosts after {{ __release_host }} were not touched. Repair this host, then run upgrade_release.yml again: the upgrade continues here.
