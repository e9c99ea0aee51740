---
bugfixes:
  - backup - a dump whose member's host falls silent gives that host up after half a minute, whatever the kernel's settings are.
