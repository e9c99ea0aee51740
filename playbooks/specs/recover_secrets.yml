---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Rebuild the secret store after its passphrase was lost
    description:
      - Rebuilds the store from a running cluster without interrupting services. The CA keys cannot be recovered, so both CAs must be replaced.
      - Pass a new passphrase as the vault password. Secrets in a copy that it opens are kept.
      - Rerun the playbook to resume after an interruption.
    options:
      confirm_recover_secrets:
        description: Set to the cluster name to confirm the operation.
        type: str
        default: ""
needs: [[etcd, postgresql, balancer, backup, valkey]]
hosts: {uses: [all], limit: any}
validation: {secret_store: rebuild}
