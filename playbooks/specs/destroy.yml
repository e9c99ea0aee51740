---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Destroy the cluster and its data
    description:
      - Backups, packages and secrets are kept by default.
    options:
      confirm_destroy:
        description: Set to the cluster name to confirm the operation.
        type: str
        default: ""
      destroy_scope:
        description: Components to delete. If set to valkey, all other services keep running.
        type: str
        choices: [all, valkey]
        default: all
      destroy_repositories:
        description: Whether to delete backups in file system repositories. Backups in object stores are never deleted.
        type: bool
        default: false
      destroy_packages:
        description: Whether to purge the service packages.
        type: bool
        default: false
      destroy_secrets:
        description: Whether to delete the secret store on the hosts, and C(cluster_secrets_dir). Copies that are kept with the backups remain.
        type: bool
        default: false
hosts: {uses: [every host], limit: any}
validation: {identity_checks: [same_peers, unused]}
