---
minor_changes:
  - The rolling restart of Valkey is now a step of ``site.yml`` and ``update.yml`` instead of the ``valkey`` role. ``remove_node.yml`` leaves pending restarts
    to these playbooks.
