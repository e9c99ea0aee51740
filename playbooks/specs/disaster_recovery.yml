---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Rebuild the entire cluster on new hosts from backups
    description:
      - Accepts the same confirmation and recovery target variables as restore_postgresql.yml.
      - Rerun the playbook to resume after an
        interruption.
    options:
      recovery_valkey: {description: "Whether to restore Valkey from its latest backup. If false, Valkey starts empty.", type: bool, default: true}
      restore_repository_time:
        description: >-
          Time with a UTC offset at which the backups were still intact. Each destination is copied as it was then to the new
          location that the inventory gives it; see docs/immutable_backups.md.
        type: str
        default: ""
      restore_repository_paths:
        description: >-
          The earlier path or prefix of each bucket, or the earlier snapshot_path of a repository on the backup host, by name. Needed only where
          that was not the default. A destination with an empty string starts without backups.
        type: dict
        default: {}
includes: [restore_postgresql, site]
needs: [[postgresql]]
hosts: {uses: [all], requires: [all]}
