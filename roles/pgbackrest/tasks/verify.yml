---
# SPDX-License-Identifier: Apache-2.0
# `check` switches the WAL segment and waits until it is archived, which check mode must not do.
# Of two checks that switch at the same moment, one can wait for a segment that nothing fills, so backup hosts and members take turns.
# `raw` saves a Python process on every host, which would cost more than the check.
- name: verify | Check that WAL reaches the backup host's repositories and that every member is reachable
  # Error 82 is the timeout of that wait. archive_timeout and backups also switch segments, so the check gets a second attempt.
  ansible.builtin.raw: >-
    run() { env --chdir=/ runuser --user postgres -- pgbackrest --stanza={{ cluster_plan.name | quote }} --log-level-console=warn check; };
    run || { [ $? = 82 ] && run; }
  changed_when: false
  throttle: 1
  when: cluster_plan.pgbackrest.can_check and 'backup' in group_names and not ansible_check_mode

# On a replica that reads a repository directly but does not know the primary, `check` always fails with error 27 (pgBackRest 2.55.1).
- name: verify | Check that every member reaches every repository
  ansible.builtin.raw: >-
    run() { env --chdir=/ runuser --user postgres -- pgbackrest --stanza={{ cluster_plan.name | quote }} --log-level-console=warn "$@"; };
    run check || { [ $? = 27 ] && for number in {{ cluster_plan.pgbackrest.repositories | map(attribute='number') | join(' ') }};
    do run --repo=$number repo-get archive/{{ cluster_plan.name | quote }}/archive.info > /dev/null || exit; done; }
  changed_when: false
  when: cluster_plan.pgbackrest.can_check and 'backup' not in group_names and not ansible_check_mode
