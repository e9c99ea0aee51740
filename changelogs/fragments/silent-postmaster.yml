---
bugfixes:
  - The alert ``PostgreSQLMemberDown`` also fires for a server that lets nobody in while Patroni says that it runs. No alert named such a replica before.
