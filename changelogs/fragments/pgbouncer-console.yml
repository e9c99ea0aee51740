---
bugfixes:
  - pgbouncer_pool, the program that holds pools - PgBouncer 1.18 of Debian 12 has no ``SHOW STATE``; pools are held and go on there too.
  - pgbouncer_pool - after a command that the console refused, the next one got the answer of the one before.
