---
minor_changes:
  - execution environments - ``meta/execution-environment.yml`` tells ansible-builder what the controller needs.
  - docs/upgrade.md says what a newer version of the collection does to hosts, the way back, and which names last how long.
bugfixes:
  - version_added of sixteen modules, a filter and two roles names the release that brings them.
  - the tarball no longer carries the checkout's ``ansible.cfg``.
