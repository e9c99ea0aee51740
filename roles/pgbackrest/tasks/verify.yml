---
# SPDX-License-Identifier: Apache-2.0
# `check` switches the WAL segment and waits until it is archived, which check mode must not do.
# With concurrent checks, one can end up waiting for a segment that is never filled, so backup hosts and members are checked separately.
# `raw` avoids starting Python on every host, which would take longer than the check itself.
- name: verify | Verify WAL archiving and member connectivity from the backup host
  # Error 82 is an archive timeout. Retry once, because archive_timeout and backups also switch segments.
  ansible.builtin.raw: >-
    run() { env --chdir=/ runuser --user postgres -- pgbackrest --stanza={{ cluster_plan.name | quote }} --log-level-console=warn check; };
    run || { [ $? = 82 ] && run; }
  register: __pgbackrest_checked
  changed_when: false
  throttle: 1
  when: cluster_plan.pgbackrest.can_check and 'backup' in group_names and not ansible_check_mode

# On a replica with direct repository access and no primary configured, `check` always fails with error 27 (pgBackRest 2.55.1).
- name: verify | Check that all members can access all repositories
  ansible.builtin.raw: >-
    run() { env --chdir=/ runuser --user postgres -- pgbackrest --stanza={{ cluster_plan.name | quote }} --log-level-console=warn "$@"; };
    {{ '' if __pgbackrest_is_archiving_verified else 'run check; status=$?; [ $status = 27 ] || exit $status;' }}
    for number in {{ cluster_plan.pgbackrest.repositories | map(attribute='number') | join(' ') }};
    do run --repo=$number repo-get archive/{{ cluster_plan.name | quote }}/archive.info > /dev/null || exit; done
  vars:
    # If the backup hosts manage all repositories and have just checked them, the primary need not switch another segment.
    __pgbackrest_is_archiving_verified: >-
      {{ cluster_plan.pgbackrest.own_repositories | length == 0
         and cluster_plan.groups.backup | map('extract', hostvars, ['__pgbackrest_checked', 'rc']) | map('default', 1) is not any }}
  changed_when: false
  # Members that take their own backups each switch a segment on the primary.
  throttle: "{{ 1 if cluster_plan.pgbackrest.own_repositories | default([]) else 0 }}"
  when: cluster_plan.pgbackrest.can_check and 'backup' not in group_names and not ansible_check_mode
