---
# SPDX-License-Identifier: Apache-2.0
minor_changes:
  - pgbouncer role - a load balancer can run several PgBouncer processes (``pgbouncer_processes``). A new one with eight or more cores does so
    by default, except on Debian 12. Existing load balancers keep their single process until you set the variable. Pool sizes and connection
    limits remain totals per load balancer.
