---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Rotate the generated passwords
    description:
      - Replaces the passwords without dropping connections.
      - Rerun the playbook to resume after an interruption. To rotate only the PostgreSQL or Valkey
        passwords, use --tags postgresql or --tags valkey.
    options:
      rotate_passwords_users:
        description: Users in patroni_users whose passwords should be rotated. Defaults to all users. Internal service passwords are always rotated.
        type: list
        elements: str
      rotate_passwords_finish:
        description: Whether to revoke the old passwords. Set this once all applications use the new ones.
        type: bool
        default: false
tags: [monitoring, postgresql, valkey]
needs: [[postgresql, valkey]]
hosts: {uses: [all], requires: [etcd quorum]}
validation: {written_prefixes: [""], identity_checks: [same_peers, deployed_vip]}
