---
removed_features:
  - export_inventory.yml - the playbook has been removed. To migrate an existing Patroni cluster, deploy a standby cluster and promote it.
