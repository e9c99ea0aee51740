---
# SPDX-License-Identifier: Apache-2.0
# Processes of two users can't share a port (man 7 socket, SO_REUSEPORT), so no new PgBouncer could take over from one that runs as postgres.
# Such a balancer keeps its user until the operator asks for the restart. Needs tasks/pgbouncer_user.yml.
cluster_pgbouncer_runs_as: >-
  {{ cluster_pgbouncer_user if cluster_pgbouncer_user != 'auto'
     else 'postgres' if __cluster_pgbouncer_key.stat.pw_name | default('') == 'postgres' else 'pgbouncer' }}
