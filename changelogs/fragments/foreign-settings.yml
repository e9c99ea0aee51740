---
bugfixes:
  - haproxy, pgbouncer, valkey - an ``ansible_managed`` with a user or a date no longer writes files anew and restarts what reads them.
  - roles - facts are gathered once a run whatever a fact cache holds; one that others had filled ended a run where it knew less, and
    an old one named the release before the last upgrade.
  - preflight - what was seen on a host in this run counts more than a fact cache.
  - all playbooks - ``--tags`` of a tier that has no host is refused. It used to end well, having done nothing.
  - check, status, rotate_certificates, reclaim_etcd - refuse an inventory without any host that they are about.
  - replace_node.yml - refuse ``--tags`` of tiers that the host is not in.
  - restore_drill.yml, backup jobs of the kind ``drill`` - a drill that restored nothing fails.
  - rotate_passwords.yml - say when no new passwords are made since a rotation is under way, and when there is none to finish.
  - check, status - when a backup job was due first is counted in the host's time zone, as its timer does. On a host that is not in UTC a
    job that had not run yet was called overdue too early, or too late.
