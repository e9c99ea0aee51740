---
breaking_changes:
  - Preflight - reject a virtual IP or a new host address on which another machine answers, and a keepalived configuration that serves something else.
