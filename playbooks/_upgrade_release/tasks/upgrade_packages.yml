---
# SPDX-License-Identifier: Apache-2.0
- name: Install the packages of the new release
  ansible.builtin.apt:
    upgrade: full
    update_cache: "{{ __step.variables.update_cache }}"
    # Keep the configuration files managed by this collection. site.yml updates them later.
    dpkg_options: force-confdef,force-confold
    policy_rc_d: 101
    lock_timeout: 300
  environment:
    NEEDRESTART_MODE: l
    APT_LISTCHANGES_FRONTEND: none

# The previously discovered interpreter cannot load the new release's Python modules.
- name: Switch to the Python interpreter of the new release
  ansible.builtin.set_fact:
    ansible_python_interpreter: /usr/bin/python3
