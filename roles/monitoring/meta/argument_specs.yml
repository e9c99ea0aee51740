---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Metrics, alerts, and who gets them
    description:
      - On every host exporters and the program C(holdfast-metrics), which judges the host by the rules of C(check.yml).
      - On the hosts of the group C(monitoring) Prometheus and Alertmanager. Everything speaks TLS and asks for a certificate.
      - People with a Prometheus of their own need no monitoring host; O(monitoring_export_dir) gets what it needs.
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.2.0
    options:
      monitoring_enabled:
        description:
          - Whether hosts get exporters and C(holdfast-metrics). Set it where a Prometheus elsewhere watches them.
          - Computed if not given, true if there is a monitoring host.
        type: bool
      monitoring_scrape_interval:
        description: Seconds between two scrapes. The alerts allow for it.
        type: int
        default: 15
      monitoring_runbooks:
        description: Base URL of the runbooks that alerts refer to. The default is their path in the collection.
        type: str
        default: docs/runbooks
      monitoring_retention_days:
        description: Days for which Prometheus keeps metrics.
        type: int
        default: 15
      monitoring_retention_gibibytes:
        description: Room in GiB that metrics may take; the oldest go first.
        type: int
        default: 8
      monitoring_external_labels:
        description: Labels that Prometheus gives to what it sends elsewhere, for example C(site).
        type: dict
        default: {}
      monitoring_remote_write:
        description: Where Prometheus sends its metrics, too, in the words of its option C(remote_write).
        type: list
        elements: dict
        default: []
      monitoring_email_to:
        description: Addresses that get alerts by e-mail. They need O(monitoring_smtp).
        type: list
        elements: str
        default: []
      monitoring_smtp:
        description: Who sends the e-mails; C(host) and C(from) are needed.
        type: dict
        default: {}
        options:
          host:
            description: Mail server and port, for example C(mail.example.org:587).
            type: str
          from:
            description: Address of the sender.
            type: str
          user:
            description: Login. No login if not given.
            type: str
          password:
            description: Password of the login.
            type: str
            no_log: true
      monitoring_webhooks:
        description: URLs that get alerts by POST, as Alertmanager's webhooks do.
        type: list
        elements: str
        default: []
      monitoring_receiver:
        description: More ways to tell people of alerts, in the words of Alertmanager's receivers, for example C(slack_configs).
        type: dict
        default: {}
      monitoring_watchdog_url:
        description:
          - URL of a dead man's switch. It gets the alert C(Watchdog) every five minutes and calls people when that stops.
          - Without it nobody notices that the monitoring host itself is gone.
        type: str
        default: ""
      monitoring_export_dir:
        description:
          - Folder on the controller that gets scrape configuration, alerts, authority and a certificate for a Prometheus elsewhere.
            Empty for none.
        type: path
        default: ""
      monitoring_scrapers:
        description: Addresses or networks of a Prometheus elsewhere, to which O(holdfast.persistence.host#role:main:host_firewall) opens the ports of metrics.
        type: list
        elements: str
        default: []
