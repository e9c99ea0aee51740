---
# SPDX-License-Identifier: Apache-2.0
- name: Show whose logins are left
  ansible.builtin.debug:
    msg: >-
      WARNING: no longer in the inventory, and brought by applications: {{ cluster_plan.applications.retired | join(', ') }}.
      Nothing of them was taken away. If these
      applications are gone, run the playbook again with: -e confirm_retire={{ cluster_plan.name }}. Their users can't log in then, and passwords and
      certificates are deleted on this machine. If they are not gone, put them back into the inventory.
  run_once: true
  when: not __retire_confirmed

- name: Lock users of applications that are gone
  ansible.builtin.include_role:
    name: holdfast.persistence.patroni
    tasks_from: retire.yml
  vars:
    __patroni_retiring: "{{ cluster_plan.applications.retired_users }}"
  when:
    - __retire_confirmed
    - "'postgresql' in group_names and cluster_plan.applications.retired | length > 0"

- name: Delete passwords and certificates of applications that are gone
  ansible.builtin.include_role:
    name: holdfast.persistence.cluster
    tasks_from: applications_retire.yml
  when:
    - __retire_confirmed
    - cluster_plan.applications.retired_users | length == 0 or __retire_locked | length > 0
  vars:
    # Where the primary is not part of the run, its users are still there, and the next run takes them.
    __retire_locked: "{{ ansible_play_hosts | map('extract', hostvars) | selectattr('__patroni_retired.changes', 'defined') }}"
