---
# SPDX-License-Identifier: Apache-2.0
# By default, a repository can restore the last 30 days. Store credentials in a vault. Passphrases are generated in the secret store.
pgbackrest_repositories:
  - name: main
    type: host
#  - name: offsite
#    type: s3
#    bucket: example-backups
#    endpoint: s3.eu-central-1.amazonaws.com
#    region: eu-central-1
#    key: "{{ vault_backup_key }}"
#    key_secret: "{{ vault_backup_key_secret }}"
#    retention_full: 90
#    retention_full_type: time
