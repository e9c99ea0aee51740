---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: What every host of the tier needs
    description:
      - Installs the packages of all groups of a host in one transaction, with no service started by the installation.
      - Sets the kernel, keeps the clock right and, where asked, closes every port that the host's groups don't need.
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.1.0
    options:
      host_package_source:
        type: raw
        default: distribution
        version_added: 0.3.0
        description:
          - Where packages come from. V(distribution) uses the host's own sources, and V(pgdg) adds the PostgreSQL project's, which is untested.
          - A mapping adds your own apt source. It has C(url), C(key) (the ASCII-armored public key that signs it), and optionally C(suite)
            (by default the host's codename) and C(components) (by default C([main])).
      host_allow_untested_os:
        type: bool
        default: false
        version_added: 0.3.0
        description: Whether the preflight accepts Ubuntu 24.04 and 26.04, on which the collection has not been tested.
      host_packages_extra:
        type: list
        elements: str
        default: []
        description: More packages for this host.
      host_valkey_suite:
        type: str
        default: ""
        description:
          - Code name of the Debian suite that Valkey's packages come from, where it is not the host's own release, for example
            V(forky) for Valkey 9.1 on a V(trixie) host. No other package follows.
          - Hosts that have Valkey already get the new one by C(update.yml). There is no way back to an older version.
      host_hold_restarts:
        type: bool
        default: true
        description:
          - Whether packages and needrestart are kept from restarting the services of the cluster, as unattended upgrades do on all hosts at
            once. C(update.yml) restarts what runs an old program, one host at a time.
          - A C(policy-rc.d) that is somebody else's stays as it is; C(check.yml) says where it lets the services be restarted.
      host_sysctl:
        type: dict
        default:
          vm.swappiness: 10
          vm.dirty_background_ratio: 3
          vm.dirty_ratio: 10
          net.ipv4.tcp_keepalive_time: 60
          net.ipv4.tcp_keepalive_intvl: 10
          net.ipv4.tcp_keepalive_probes: 6
        description: Kernel settings of every host, by sysctl name.
      host_sysctl_valkey:
        type: dict
        default:
          vm.overcommit_memory: 1
        description: Kernel settings of the hosts in the group C(valkey), which forks to save and copies little then.
      host_sysctl_extra:
        type: dict
        default: {}
        description: Kernel settings that override the ones above.
      host_transparent_hugepages:
        type: str
        choices: [always, madvise, never, unchanged]
        default: madvise
        description: When the kernel hands out huge pages that nobody asked for. V(unchanged) leaves it to the host.
      host_journal_size:
        type: int
        default: 0
        description:
          - The maximum size of the journal, which holds PostgreSQL's log, in MiB. Older entries are deleted.
          - V(0) leaves journald's configuration alone. Its default is 10% of the file system, and at most 4 GiB.
      host_time_sync:
        type: bool
        default: true
        description: Whether chrony keeps the clock. Turn it off where something else does.
      host_time_servers:
        type: list
        elements: str
        default: []
        description: Names or addresses of time servers. Debian's pool where empty.
      host_internal_ports:
        type: str
        choices: [auto, closed, open]
        default: auto
        description:
          - Whether an nftables table of its own closes the ports by which the tier's services talk to each other (etcd, Patroni, pgBackRest, Valkey's bus)
            to all but the hosts of the tier, and VRRP to all but the balancers. All other ports stay as they are.
          - The groups C(application) and C(standalone) are not of the tier. Valkey's bus is open to the group C(valkey) alone.
          - V(auto) closes them where no host has anything of the tier yet, and keeps them closed from then on. A standing cluster has to ask by V(closed),
            also if O(host_firewall) was true before.
          - O(host_firewall_open) lets others in.
      host_firewall:
        type: bool
        default: false
        description:
          - Whether that table lets in only what the host's groups need, on every port. Other tables stay as they are.
          - The former rules return after 90 seconds unless Ansible can open another connection to the host by then.
      host_firewall_clients:
        type: list
        elements: str
        default: []
        description: Networks (address/prefix) whose hosts use PostgreSQL and Valkey.
      host_firewall_management:
        type: list
        elements: str
        default: [0.0.0.0/0, "::/0"]
        description:
          - Networks (address/prefix) that may reach O(host_firewall_management_ports).
          - The role refuses a list that leaves out the address from which its own SSH connection comes.
      host_firewall_management_ports:
        type: list
        elements: int
        default: [22]
        description: TCP ports for the management of the host. The one that Ansible uses (C(ansible_port)) is always among them.
      host_firewall_open:
        type: list
        elements: dict
        default: []
        description: More TCP ports to open.
        options:
          port:
            type: int
            required: true
            description: The port.
          networks:
            type: list
            elements: str
            required: true
            description: Networks (address/prefix) that may reach it.
