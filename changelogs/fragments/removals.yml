---
removed_features:
  - export_inventory.yml - the playbook has been removed. To migrate an existing Patroni cluster, deploy a standby cluster and promote it.
  - Upgrades from 0.1 and 0.2 are no longer supported. A cluster or inventory that depends on them is rejected before any change.
    Run release 0.3 (commit 1dde22a7) first.
  - tls - the single-CA layout has been removed. A single external CA (``tls_provider=own``) remains supported.
  - patroni - the ``legacy`` value of ``patroni_workload`` has been removed.
  - site.yml - the deprecated variables ``site_all_tiers`` and ``site_all_tiers_after`` have been removed.
  - holdfast-backup - the alias of the ``catalog`` command, which had the British spelling, has been removed.
  - valkey_cluster_info - the deprecated return value ``keys`` has been removed. Use ``key_count``.
