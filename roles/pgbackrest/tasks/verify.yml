---
# SPDX-License-Identifier: Apache-2.0
# `check` switches the WAL segment and waits until it is archived, which check mode must not do.
- name: verify | Check that WAL reaches every repository and that every member is reachable
  ansible.builtin.command:
    argv: [runuser, --user, postgres, --, pgbackrest, "--stanza={{ cluster_plan.name }}", --log-level-console=warn, check]
    chdir: /
  changed_when: false
  when: cluster_plan.pgbackrest.can_check and not ansible_check_mode
