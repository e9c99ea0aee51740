---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Recycle the PgBouncer server connections for a database
    description:
      - Run this playbook after a schema migration. Connections are recycled on one load balancer at a time, without client errors.
    options:
      reconnect_pools_database:
        description: Name of the PostgreSQL database. Its read-only pool is also recycled.
        type: str
        required: true
      reconnect_pools_timeout:
        description: Maximum number of seconds to wait for active transactions to finish on each load balancer.
        type: int
        default: 30
needs: [[balancer]]
hosts: {uses: [balancer], limit: any}
