---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Take the cluster down, data included
    description:
      - Backups, packages and secrets stay unless the variables say otherwise.
    options:
      confirm_destroy:
        description: The cluster's name. Nothing is done without it.
        type: str
        default: ""
      destroy_scope:
        description: What to delete. With valkey, all other services keep running.
        type: str
        choices: [all, valkey]
        default: all
      destroy_repositories:
        description: Whether backups on hosts and disks are deleted; object stores are never emptied.
        type: bool
        default: false
      destroy_packages:
        description: Whether the engines' packages are purged.
        type: bool
        default: false
      destroy_secrets:
        description: Whether secrets and authorities on the controller are deleted.
        type: bool
        default: false
hosts: {uses: [every host], limit: any}
