---
# SPDX-License-Identifier: Apache-2.0
- name: rotate_finish | Prove the new passwords before the old ones end
  ansible.builtin.import_tasks: rotate_prove.yml

# The servers' users are written from these files, so the old passwords end here first, and on the servers by the next task.
- name: rotate_finish | Delete the old passwords
  ansible.builtin.include_role:
    name: holdfast.persistence.cluster
    tasks_from: secrets_finish.yml
  vars:
    __cluster_rotating: "{{ cluster_plan.valkey.secrets }}"

- name: rotate_finish | Make the servers accept only the new passwords
  ansible.builtin.import_tasks: configure.yml
