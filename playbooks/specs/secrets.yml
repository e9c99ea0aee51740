---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Manage the encrypted secret store
    description:
      - Without variables, brings the copies on the hosts, with the backups and on the controller up to date. Services are not affected.
    options:
      secrets_new_passphrase_file:
        description: File with the new passphrase. If it does not exist, a passphrase is generated and written to it.
        type: str
        default: ""
      secrets_export:
        description: Names or shell patterns of the secrets to write to the controller unencrypted, such as C(tls/ca.crt).
        type: list
        elements: str
        default: []
      secrets_export_dir:
        description: Output directory for secrets_export. Defaults to C(export) in C(cluster_secrets_dir).
        type: str
        default: ""
      secrets_import:
        description: A directory of unencrypted secrets to add, or the store of the site that this standby cluster replicates from.
        type: str
        default: ""
      secrets_from_backups:
        description: Whether to also read the copies that are kept with the backups, after the loss of all hosts.
        type: bool
        default: false
      confirm_secrets:
        description: Set to the cluster name to confirm an import that replaces secrets.
        type: str
        default: ""
hosts: {uses: [all]}
