---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Take an on-demand backup
    description:
      - Backs up PostgreSQL and Valkey as one backup set with a single catalog ID.
    options:
      backup_type:
        description: PostgreSQL backup type.
        type: str
        choices: [full, diff, incr]
        default: full
      backup_engines:
        description: Backups to take. By default, all configured backups are taken.
        type: list
        elements: str
        choices: [postgresql, logical, valkey]
        default: []
      backup_upload:
        description: Whether to also upload the backup set to off-site storage.
        type: bool
        default: false
      backup_timeout:
        description: Number of seconds without progress after which the backup fails. Its total duration is not limited.
        type: int
        default: 7200
      confirm_expire:
        description: >-
          By default, two backups are protected from expiration: the last one taken before the cluster was recreated, and the last one without page
          checksum errors. Set this option to the cluster name to allow them to expire.
        type: str
        default: ""
needs: [[backup, postgresql]]
hosts: {uses: [backup, postgresql], requires: [first backup host], limit: any}
advice: Run restore_drill.yml to verify that the backups can be restored.
