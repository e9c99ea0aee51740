---
bugfixes:
  - pgbouncer - renewing a pool waits for its server logins to finish. A changed user or database setting could disconnect clients under load.
