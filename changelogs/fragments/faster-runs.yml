---
minor_changes:
  - status, check - the module that asks a host is smaller, and the controller evaluates what many questions share once.
  - site - a first run installs the programs beside Patroni while the cluster forms, reads the marks of the role ``host`` by one command,
    and does not look at a host again which it has just installed.
  - patroni - ``restore-wal`` does not fetch a timeline's history that the server has, which shortens a promotion.
  - program - folders, files and units of all programs of a task take one module run on the host.
  - program_folders - new options ``files``, ``programs[].units`` and ``programs[].restart_on``, for the action ``program``.
  - package_probe - apt resolves the installation without simulating it, and fetches no descriptions of packages.
  - unit - systemd reads its files once, not twice, where a changed unit is enabled or disabled.
  - site - a host that no run has installed yet is not looked at for what differs.
bugfixes:
  - valkey_cluster - more than 28 servers with TLS gossip more slowly while they meet, and keep their node timeout.
    On busy hosts they declared each other failed.
