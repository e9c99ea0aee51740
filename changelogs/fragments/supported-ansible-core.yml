---
breaking_changes:
  - >-
    ansible-core 2.18 is no longer supported. Upgrade the controller to ansible-core 2.19 or later (the ``ansible`` package 12 or later).
  - >-
    ``requirements.txt`` no longer installs ``jmespath``, ``psycopg`` or ``valkey``, which the playbooks do not use on the controller.
    Install ``psycopg`` or ``valkey`` yourself if your own playbooks run the collection's modules there.
    Execution environments still include ``valkey`` for the Kubernetes jobs.
minor_changes:
  - >-
    preflight role - warn if ansible-core is newer than the tested releases, 2.19 to 2.22 (rule ``ansible_core_untested``).
bugfixes:
  - >-
    With ansible-core 2.22, the cluster's name and the hosts' addresses are no longer replaced by ``$REDACTED$`` in the output.
  - >-
    The collection can be installed with ansible-core 2.22. ``requires_ansible`` no longer has an upper bound.
  - >-
    The installation instructions work from a clone or a tarball, without Ansible Galaxy.
  - >-
    Alerts and ``report.yml`` refer to a runbook by its path in the collection instead of a URL that does not exist.
    Set ``monitoring_runbooks`` to the URL of your copy of the runbooks to get links in alerts.
