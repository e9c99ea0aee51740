---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Write the inventory that would keep a running cluster
    description:
      - Reads Patroni, PostgreSQL, PgBouncer, HAProxy and Valkey on the hosts of the inventory, whoever made them, and changes nothing there.
      - No secret is written. With --check it only says what it would write.
    options:
      export_inventory_dir:
        description: Folder for the inventory, on this machine. Must be given.
        type: str
        default: ""
      export_inventory_overwrite:
        description: Whether files of an inventory that is there are replaced.
        type: bool
        default: false
      export_inventory_services:
        description: What is looked at, where something else of its kind runs on the hosts that is not of the cluster. All if not given.
        type: list
        elements: str
        choices: [postgresql, balancer, valkey]
        default: []
      export_inventory_patroni_config:
        description: Path of Patroni's configuration on the hosts, where several run there.
        type: str
        default: ""
      export_inventory_valkey_ports:
        description: Ports of Valkey that count, where servers of several clusters run on the hosts. All if not given.
        type: list
        elements: str
        default: []
      export_inventory_valkey_user:
        description: User who may read the configuration of Valkey. Where not given, the users in its configuration files are tried.
        type: str
        default: default
      export_inventory_valkey_password:
        description: Password of that user; better in a vaulted file than by C(-e).
        type: str
        default: ""
        no_log: true
hosts: {requires: [all]}
