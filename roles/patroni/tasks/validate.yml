---
# SPDX-License-Identifier: Apache-2.0
- name: validate | Warn where quorum commit is missing
  ansible.builtin.debug:
    msg: >-
      WARNING: Patroni {{ cluster_plan.platform.patroni.version }} has no quorum commit;
      so `synchronous` is used for patroni_synchronous_mode. That is as safe, but a commit waits for one fixed replica, not for the fastest.
  run_once: true
  when: cluster_plan.patroni.synchronous_mode == 'quorum' and not cluster_plan.platform.patroni.quorum

- name: validate | Refuse a standby cluster that follows nobody
  ansible.builtin.assert:
    that: cluster_plan.patroni.standby_cluster.host is defined
    fail_msg: >-
      patroni_standby_cluster has no host, only {{ cluster_plan.patroni.standby_cluster.keys() | join(', ') }}: name the primary of the other site, or take
      the variable out of the inventory. Nothing was changed.
    quiet: true
  when: cluster_plan.patroni.standby_cluster | length > 0

- name: validate | Look at the command that powers hosts off
  ansible.builtin.stat:
    path: "{{ cluster_plan.patroni.fencing_program }}"
    get_checksum: false
    get_mime: false
  register: __patroni_fencing_found
  when: cluster_plan.patroni.fencing_program | length > 0

- name: validate | Refuse a command that can't be run
  ansible.builtin.assert:
    that:
      - __patroni_fencing_found.stat.executable | default(false)
      - cluster_plan.patroni.fencing_program is match('/')
      - cluster_plan.patroni.fencing_silence | float >= 1
    fail_msg: >-
      patroni_fencing_command begins with '{{ cluster_plan.patroni.fencing_program }}', patroni_fencing_silence is {{ cluster_plan.patroni.fencing_silence }};
      allowed are the absolute path of a program that {{ inventory_hostname }} can execute, and 1 second or more. Nothing was changed.
    quiet: true
  when: cluster_plan.patroni.fencing_program | length > 0

# PostgreSQL would not start again with the name of a file that is missing.
- name: validate | Refuse tls_revoked until the tag tls has brought the list
  ansible.builtin.slurp:
    src: "{{ cluster_plan.tls_dir }}/revoked.crl"
  when: cluster_plan.tls.revoked | length > 0 and not ansible_check_mode

# No member requires the watchdog until all of them have it.
- name: validate | Load softdog if necessary, and give Patroni the watchdog device
  # The action replaces the script's name throughout the command, so a relative name would also change /dev/watchdog.
  ansible.builtin.script: "{{ [role_path ~ '/files/watchdog', 'required', cluster_plan.patroni.watchdog_device] | map('quote') | join(' ') }}"
  any_errors_fatal: true
  when: cluster_plan.patroni.enables_watchdog
