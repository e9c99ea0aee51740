---
major_changes:
  - adopt.yml - new playbook that takes a standalone PostgreSQL of Debian's layout into a new cluster, which follows it first.
  - promote_cluster.yml, demote_cluster.yml - new playbooks that say which of two sites leads (``patroni_standby_cluster``).
  - postgresql_standalone - new module with the steps of an adoption that happen on the old server's host.
bugfixes:
  - demote_cluster.yml - refuses where both sites lead on timelines of the same number; it said that the site was demoted, and the site could not follow.
