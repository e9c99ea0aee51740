---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Prepare the operating system on all cluster hosts
    description:
      - Installs all packages that a host requires in one transaction, without starting any services.
      - Configures kernel parameters and time synchronization, and optionally blocks all ports that the host's services do not require.
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.1.0
    options:
      host_package_source:
        type: raw
        default: distribution
        version_added: 0.3.0
        description:
          - Package repository to use. V(distribution) uses the host's existing sources. V(pgdg) adds the PGDG repository and is untested.
          - To add a custom APT repository, provide a dictionary with C(url) and C(key) (the ASCII-armored public signing key).
            The optional C(suite) defaults to the host's codename, and C(components) defaults to C([main]).
      host_allow_untested_os:
        type: bool
        default: false
        version_added: 0.3.0
        description: Whether preflight accepts Ubuntu 24.04 and 26.04. The collection has not been tested on these releases.
      host_packages_extra:
        type: list
        elements: str
        default: []
        description: Additional packages to install on this host.
      host_valkey_suite:
        type: str
        default: ""
        description:
          - Codename of the Debian suite to install Valkey from, if different from the host's release. For example, V(forky) provides Valkey 9.1 on a
            V(trixie) host. Other packages are not affected.
          - Run C(update.yml) to upgrade existing installations. Downgrades are not supported.
      host_prevent_restarts:
        type: bool
        default: true
        description:
          - Whether to prevent package scripts and needrestart from restarting cluster services. If this is disabled, unattended upgrades can restart them
            on all hosts
            simultaneously. C(update.yml) restarts services that run outdated binaries, one host at a time.
          - A C(policy-rc.d) file not managed by the collection is left unchanged. C(check.yml) reports a problem if that file permits service restarts.
      host_sysctl:
        type: dict
        default:
          vm.swappiness: 10
          vm.dirty_background_ratio: 3
          vm.dirty_ratio: 10
          net.ipv4.tcp_keepalive_time: 60
          net.ipv4.tcp_keepalive_intvl: 10
          net.ipv4.tcp_keepalive_probes: 6
        description: Kernel parameters for all hosts, keyed by sysctl name.
      host_sysctl_valkey:
        type: dict
        default:
          vm.overcommit_memory: 1
        description: Kernel parameters for hosts in the C(valkey) group. The defaults allow memory overcommit so that Valkey can fork for background saves.
      host_sysctl_extra:
        type: dict
        default: {}
        description: Additional kernel parameters. They override O(host_sysctl) and O(host_sysctl_valkey).
      host_transparent_hugepages:
        type: str
        choices: [always, madvise, never, unchanged]
        default: madvise
        description: Transparent huge pages mode. V(unchanged) keeps the host's current setting.
      host_reserve_huge_pages:
        type: bool
        default: true
        description: >-
          Whether to reserve huge pages on a member with at least 8 GB of C(shared_buffers). This has no effect in a container, or if
          the inventory sets a kernel parameter for huge pages.
      host_journal_size:
        type: int
        default: 0
        description:
          - Maximum size of the systemd journal (including the PostgreSQL log), in MiB. When the limit is reached, the oldest entries are deleted.
          - V(0) leaves the journald configuration unchanged. The journald default is 10% of the file system, up to 4 GiB.
      host_time_sync:
        type: bool
        default: true
        description: Whether to synchronize the clock with chrony. Disable this if the host uses another time service.
      host_time_servers:
        type: list
        elements: str
        default: []
        description: Host names or addresses of NTP servers. If empty, the Debian pool is used.
      host_internal_ports:
        type: str
        choices: [auto, closed, open]
        default: auto
        description:
          - Whether to restrict the internal ports (etcd, Patroni, pgBackRest, Valkey cluster bus) to cluster hosts, and VRRP traffic to the load balancers.
            The rules use a dedicated nftables table and do not affect other ports.
          - Hosts in the C(application) and C(standalone) groups are not granted access. The Valkey cluster bus is further restricted to the C(valkey) group.
          - V(auto) restricts access on new clusters and preserves the restriction on later runs. To restrict access on an existing cluster, set V(closed)
            explicitly, even if
            O(host_firewall) was previously enabled.
          - Use O(host_firewall_open) to allow access from other hosts.
      host_firewall:
        type: bool
        default: false
        description:
          - Whether to block all incoming traffic except to the ports that the host's services require. Only the collection's nftables table is modified.
          - The previous rules are restored if Ansible cannot open a new connection to the host within 90 seconds.
      host_firewall_clients:
        type: list
        elements: str
        default: []
        description: Client networks, in CIDR notation, that are allowed to connect to PostgreSQL and Valkey.
      host_firewall_management:
        type: list
        elements: str
        default: [0.0.0.0/0, "::/0"]
        description:
          - Networks, in CIDR notation, that are allowed to connect to O(host_firewall_management_ports).
          - The role fails if Ansible's SSH connection originates outside these networks.
      host_firewall_management_ports:
        type: list
        elements: int
        default: [22]
        description: TCP ports for administrative access, such as SSH. C(ansible_port) is always included.
      host_firewall_open:
        type: list
        elements: dict
        default: []
        description: Additional TCP ports to open.
        options:
          port:
            type: int
            required: true
            description: TCP port number.
          networks:
            type: list
            elements: str
            required: true
            description: Networks, in CIDR notation, that are allowed to connect to the port.
