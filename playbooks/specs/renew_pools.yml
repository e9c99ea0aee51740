---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Give the pools of a database new connections
    description:
      - After a migration, on one balancer after the other. No client sees an error.
    options:
      renew_pools_database:
        description: The database in PostgreSQL; its read-only pool is renewed too.
        type: str
        required: true
      renew_pools_wait:
        description: How many seconds to wait for transactions under way, on each balancer.
        type: int
        default: 30
# Groups without whose hosts it would do nothing: one of each list.
needs: [[balancer]]
hosts: {uses: [balancer], limit: any}
