---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: New passwords in place of the generated ones
    description:
      - Rolled without a dropped connection. Run it again after an interruption. --tags postgresql or valkey for one engine.
    options:
      rotate_passwords_users:
        description: Users of patroni_users whose passwords change; all if not given. Those of the tier itself change always.
        type: list
        elements: str
      rotate_passwords_finish:
        description: Whether the old passwords end, which is to be run when all applications have the new ones.
        type: bool
        default: false
# What --tags may name.
tags: [monitoring, postgresql, valkey]
# Groups without whose hosts it would do nothing: one of each list.
needs: [[postgresql, valkey]]
hosts: {uses: [all], requires: [etcd quorum]}
