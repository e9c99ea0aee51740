---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Migrate a standalone PostgreSQL server to a cluster
    description:
      - The cluster replicates from the server in the standalone group and is promoted once that server has stopped. The original data is never modified.
      - Use --check to list any blockers.
      - Rerun the playbook to resume after an interruption.
    options:
      confirm_adopt:
        description: Set to the cluster name to confirm the operation.
        type: str
        default: ""
      adopt_name:
        description: Name of the PostgreSQL instance on the standalone server.
        type: str
        default: main
      adopt_accept:
        description: Known risks to accept, identified by the keywords shown in the error message.
        type: list
        elements: str
        default: []
includes: [site]
hosts: {uses: [all], requires: [all]}
