---
# SPDX-License-Identifier: Apache-2.0
# `check` switches the WAL segment and waits for it, which nothing else proves. Check mode must not switch one.
- name: verify | Check that WAL arrives in every repository and every member is reached
  ansible.builtin.command:
    argv: [runuser, --user, postgres, --, pgbackrest, "--stanza={{ cluster_name }}", --log-level-console=warn, check]
    chdir: /
  changed_when: false
  when:
    - cluster_archiving
    - not ansible_check_mode
    - "'postgresql' in group_names or __pgbackrest_own | length > 0"
    # A host that takes backups checks every member.
    - __pgbackrest_own | length == 0 or cluster_hosts_down | intersect(cluster_groups.postgresql) | length == 0
