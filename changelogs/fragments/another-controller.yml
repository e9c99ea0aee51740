---
minor_changes:
  - preflight - refuses a controller whose folder of secrets is not the cluster's (rules ``authority`` and ``missing_secret``), before anything changes
    and in check mode.
  - run_lock - new module; playbooks that change a cluster run one at a time, and the second is told who works.
  - check - says where hosts trust no common authority, or one that the controller does not have.
bugfixes:
  - secret, tls_files - a run without the cluster's folder of secrets made new passwords and a new authority for a cluster that stood. Only ``site.yml``
    makes them, after a look at the hosts; check mode makes none.
