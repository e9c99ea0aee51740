---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Recover a lost secrets directory
    description:
      - Rebuilds the secrets directory from a running cluster without interrupting services. The CA keys cannot be recovered, so both CAs must be replaced.
      - Existing files are kept.
      - Rerun the playbook to resume after an interruption.
    options:
      confirm_recover_secrets:
        description: Set to the cluster name to confirm the operation.
        type: str
        default: ""
needs: [[etcd, postgresql, balancer, backup, valkey]]
hosts: {uses: [all], limit: any}
