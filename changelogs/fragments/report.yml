---
major_changes:
  - report.yml - the cluster on one page, a single HTML file without scripts, with every finding, its remedy and its runbook.
  - Long work says every few seconds how far it is, at which rate, and how long it will still take; ``status.yml`` shows it from a second terminal.
  - Dashboards for Grafana, and as pages that Prometheus serves itself, by the lookup ``dashboards``.
minor_changes:
  - host_status - ``work``, the long work that is under way on a host.
  - patroni_cluster_info - ``monitor_password``, with which a wait lasts for as long as the awaited members copy data.
  - progress - runs any module and tells how far the work on its host is.
