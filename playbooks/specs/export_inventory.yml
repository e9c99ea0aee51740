---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Generate an inventory from a running cluster
    description:
      - Inspects Patroni, PostgreSQL, PgBouncer, HAProxy and Valkey, regardless of how they were deployed. The hosts are not modified.
      - Secrets are not exported. Use --check for a dry run.
    options:
      export_inventory_dir:
        description: Output directory on the controller. Required.
        type: str
        default: ""
      export_inventory_overwrite:
        description: Whether to overwrite existing inventory files.
        type: bool
        default: false
      export_inventory_services:
        description: >-
          Services to inspect. Use this to exclude services that run on the same hosts but are not part of the cluster. Defaults to all services.
        type: list
        elements: str
        choices: [postgresql, balancer, valkey]
        default: []
      export_inventory_patroni_config:
        description: Path to the Patroni configuration file, for hosts that run more than one Patroni instance.
        type: str
        default: ""
      export_inventory_valkey_ports:
        description: Valkey ports to inspect, for hosts that run instances of more than one cluster. Defaults to all ports.
        type: list
        elements: str
        default: []
      export_inventory_valkey_user:
        description: Valkey user that can read the configuration. By default, the playbook tries the users defined in the Valkey configuration files.
        type: str
        default: default
      export_inventory_valkey_password:
        description: Password for the Valkey user. Store it in Ansible Vault rather than passing it with C(-e).
        type: str
        default: ""
        no_log: true
hosts: {requires: [all]}
