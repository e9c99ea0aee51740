---
major_changes:
  - monitoring - new role. Hosts of the group ``monitoring`` get Prometheus and Alertmanager, every host gets exporters, all over mutual TLS.
    Alerts lead to runbooks and are quiet in planned work. A Prometheus elsewhere gets its configuration and a certificate written into a folder.
  - monitoring - alerts tell of services that died and were started again, and of wrong clocks.
  - holdfast-metrics - new program on every host that judges the host by the rules of ``check.yml`` and writes metrics.
  - holdfast-check - new command on every host for Nagios, Icinga and Zabbix.
  - alert_rules - new filter, the alerts for a timing profile.
breaking_changes:
  - backup - the metrics hold moments and limits in place of ages, which stood still when nobody wrote them. ``holdfast_backup_last_good_age_seconds``
    is ``holdfast_backup_last_good_timestamp_seconds``, ``holdfast_backup_last_proved_age_seconds`` is ``holdfast_backup_last_proved_timestamp_seconds``,
    ``holdfast_backup_good_count`` is ``holdfast_backup_good``, ``holdfast_backup_job_ok`` and ``holdfast_backup_job_age_seconds`` are
    ``holdfast_backup_task_ok`` and ``holdfast_backup_task_end_timestamp_seconds`` with the label ``task``.
