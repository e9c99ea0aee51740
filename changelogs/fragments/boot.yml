---
bugfixes:
  - Services require the mounts of their data, WAL and backup directories. If one is missing, playbooks stop and ``check.yml`` reports ``data_mounted``.
  - keepalived and the other services no longer give up if the host's address arrives late.
  - systemd no longer stops Patroni or Valkey when the kernel kills one of their child processes.
  - site.yml - an installation that was interrupted and followed by a reboot can be resumed.
