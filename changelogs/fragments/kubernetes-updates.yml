---
minor_changes:
  - kubernetes.yml - back up Valkey with a CronJob. See ``kubernetes_valkey_backup_schedule``.
bugfixes:
  - kubernetes.yml - generate the secrets of an inventory that was never deployed to hosts.
  - kubernetes.yml - the API server accepts the manifests after a change of ``kubernetes_image`` or ``kubernetes_valkey_storage``.
