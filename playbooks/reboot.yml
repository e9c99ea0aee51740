---
# SPDX-License-Identifier: Apache-2.0
# Rolling reboot of the hosts that need one, or of all with `-e reboot_force=true`. Run it again after an interruption.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/contract.yml
  vars:
    __playbook: reboot

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Reboot the hosts
  ansible.builtin.import_playbook: _reboot/all.yml
