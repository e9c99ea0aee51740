---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Write an inventory for the given hosts
    description:
      - Inspects the hosts, and writes C(inventory.yml) and C(ansible.cfg) to the current directory. It changes no host and overwrites no file.
      - The options C(--user), C(--private-key) and C(--ask-become-pass) are recorded in the files, so later commands do not need them.
    options:
      init_hosts:
        description: >-
          Addresses or names of the hosts, separated by commas. An entry can end with an SSH port, as in C(192.0.2.11:2222), and C(localhost)
          is the controller itself. With four or more hosts, the last one only stores the backups.
        type: list
        elements: str
        required: true
      init_cluster_name:
        description: Name of the cluster, which cannot be changed after the deployment.
        type: str
        default: main
      init_virtual_ip:
        description: Unused address in the hosts' network, to be used as the virtual IP. Clients then keep their address when the cluster grows.
        type: str
        default: ""
