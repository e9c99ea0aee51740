---
minor_changes:
  - check - ``projection_moves`` names projections of Marten that stand still while events wait.
  - check - ``driver_errors`` names clients that remember columns from before a migration.
known_issues:
  - pgbouncer - asyncpg, postgres.js and pgjdbc need a setting on a transaction pool if they stay connected while a migration changes
    columns; the first two can give values under the old names otherwise. See ``docs/renew_pools.md``.
