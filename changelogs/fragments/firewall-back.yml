---
bugfixes:
  - host - a standing cluster got closed internal ports without being asked if ``host_firewall`` had been true and was set to false.
