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
includes: [restore_postgresql, site]
needs: [[postgresql]]
hosts: {uses: [all], requires: [all]}
