---
# SPDX-License-Identifier: Apache-2.0
# Time service and packages stay; what the kernel runs with stays until the next boot.
- name: remove | See whether packages are kept from restarting services by this role
  ansible.builtin.find:
    paths: /usr/sbin
    patterns: policy-rc.d
    contains: '# Managed by Ansible \(holdfast'
  register: __host_policy_ours

- name: remove | Delete the host's own files
  holdfast.persistence.teardown:
    units: [holdfast-firewall-back.timer, holdfast-firewall.service]
    paths: "{{ __host_removed + (['/usr/sbin/policy-rc.d'] if __host_policy_ours.matched > 0 else []) }}"
