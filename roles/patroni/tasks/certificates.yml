---
# SPDX-License-Identifier: Apache-2.0
# config.yml.j2 takes their digest, and says why. A bare host has none in check mode.
- name: certificates | See which certificates Patroni is to show and trust
  ansible.builtin.find:
    paths: "{{ cluster_tls_dir }}"
    patterns: "{{ [__patroni_tls_file, __patroni_ca_file] | map('basename') }}"
    get_checksum: true
  register: __patroni_certificates
  when: not (ansible_check_mode and __patroni_data.state | default('') == 'empty')
