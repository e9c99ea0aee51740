---
# SPDX-License-Identifier: Apache-2.0
# One step. All hosts walk through all steps together; the step's own host acts. Whatever fails here ends the play for all.
- name: update_member | One step
  any_errors_fatal: true
  when: inventory_hostname == __etcd_updated
  block:
    - name: update_member | Begin only while all members are healthy
      ansible.builtin.import_tasks: healthy.yml
      vars:
        __etcd_patience: 30

    - name: update_member | Upgrade the packages, the server runs on
      ansible.builtin.apt:
        name: "{{ __etcd_status.newer }}"
        state: latest # noqa: package-latest
        # The package would restart the member before the others are known to be healthy.
        policy_rc_d: 101
        lock_timeout: 300
      when: __etcd_status.newer | length > 0

    # Also true where somebody else upgraded the package and nobody restarted the member.
    - name: update_member | Read whether the member runs an old program now
      holdfast.persistence._package_status:
        programs: [{name: etcd.service, packages: "{{ cluster_plan.platform.packages.etcd }}"}]
        upgrades: false
      register: __etcd_upgraded

    - name: update_member | Restart the server
      ansible.builtin.systemd_service:
        name: etcd.service
        state: restarted
      when: __etcd_upgraded.outdated | length > 0

    - name: update_member | Wait until all members are healthy again
      ansible.builtin.import_tasks: healthy.yml
      vars:
        __etcd_patience: 120
  rescue:
    - name: update_member | Show how to continue
      ansible.builtin.fail:
        msg: >-
          Stopped at etcd's member {{ inventory_hostname }} ({{ ansible_failed_task.name }}):
          {{ ansible_failed_result.findings | default([]) | map(attribute='found') | join('; ')
             or ansible_failed_result.msg | default('failed') }}.
          The other members were not touched. Repair this member (journalctl -u etcd), then run update.yml again: the update continues here.
