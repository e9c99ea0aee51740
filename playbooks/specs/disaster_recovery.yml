---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Rebuild the whole cluster on empty hosts from its backups
    description:
      - It takes recovery_kit, and the confirmation and recovery target of restore_postgresql.yml. Run it again after an interruption.
    options:
      recovery_valkey: {description: Whether Valkey is restored from its last backup instead of starting empty., type: bool, default: true}
includes: [recovery_kit, restore_postgresql, site]
needs: [[postgresql]]
hosts: {uses: [all], requires: [all]}
