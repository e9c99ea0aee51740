---
# SPDX-License-Identifier: Apache-2.0
- name: rotate_finish | Prove the new passwords before the old ones end
  ansible.builtin.import_tasks: rotate_prove.yml

# The servers' users are written from these files, so the old passwords end here first, and on the servers by the next task.
- name: rotate_finish | Delete the old passwords
  holdfast.persistence._password_rotation:
    engine: valkey
    step: finish
  run_once: true

- name: rotate_finish | Make the servers accept only the new passwords
  ansible.builtin.import_tasks: configure.yml
