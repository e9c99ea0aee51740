---
# SPDX-License-Identifier: Apache-2.0
- name: Warn about leftover application credentials
  ansible.builtin.debug:
    msg: >-
      WARNING: Found resources for applications that are no longer in the inventory: {{ cluster_plan.applications.retired | join(', ') }}. Nothing was
      revoked. To disable their logins and delete their passwords and certificates, rerun the playbook with
      -e confirm_retire={{ cluster_plan.name }}. If the applications are still in use, add them back to the inventory.
  run_once: true
  when: not __retire_confirmed

- name: Disable logins for removed applications
  ansible.builtin.include_role:
    name: holdfast.persistence.patroni
    tasks_from: lock_users.yml
  vars:
    __patroni_retiring: "{{ cluster_plan.applications.retired_users }}"
  when:
    - __retire_confirmed
    - "'postgresql' in group_names and cluster_plan.applications.retired | length > 0"

- name: Delete the passwords and certificates of removed applications
  ansible.builtin.include_role:
    name: holdfast.persistence.cluster
    tasks_from: remove_applications.yml
  when:
    - __retire_confirmed
    - cluster_plan.applications.retired_users | length == 0 or __retire_locked | length > 0
  vars:
    # If this run excludes the primary, the users are still active and are retired by the next run.
    __retire_locked: "{{ ansible_play_hosts | map('extract', hostvars) | selectattr('__patroni_retired.changes', 'defined') }}"
