---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Migrate an Akka.NET journal from Azure
    description:
      - Copies events from Azure Table Storage and snapshots from Azure Blob Storage into tables created by the application. Only data that is not yet in
        PostgreSQL is read.
      - Run the playbook as often as needed while the actors are running, then once more after stopping them. Use --check for a dry run.
    options:
      akka_azure_migrate_database:
        description: Name of the journal database.
        type: str
        required: true
      akka_azure_migrate_connection_string:
        description: >-
          Storage account connection string. Defaults to the C(AZURE_STORAGE_CONNECTION_STRING) environment variable on the controller. Use the environment
          variable to avoid exposing the value in process listings.
        type: str
        default: ""
        no_log: true
      akka_azure_migrate_account:
        description: Storage account name. If set, azure-identity credentials on the controller are used instead of a connection string.
        type: str
        default: ""
      akka_azure_migrate_table:
        description: Name of the Azure journal table.
        type: str
        default: AkkaPersistenceDefaultTable
      akka_azure_migrate_container:
        description: Name of the snapshot container.
        type: str
        default: akka-persistence-default-container
      akka_azure_migrate_snapshots_dir:
        description: Snapshot directory within the container, if one is configured in the plugin.
        type: str
        default: ""
      akka_azure_migrate_accept_adapters:
        description: Whether to discard event adapter manifests, which PostgreSQL journals cannot store.
        type: bool
        default: false
      akka_azure_migrate_mapping:
        description: Table mapping used by the application.
        type: str
        choices: [default, postgresql]
        default: default
      akka_azure_migrate_schema:
        description: Journal schema. The default depends on the table mapping.
        type: str
        default: ""
      akka_azure_migrate_snapshot_schema:
        description: Schema that contains the snapshot table. The default depends on the table mapping.
        type: str
        default: ""
      akka_azure_migrate_offsets:
        description: Saved tag query offsets, as a mapping of names to offsets. The playbook returns the equivalent offsets in the new journal.
        type: dict
        default: {}
      akka_azure_migrate_dir:
        description: Staging directory on the controller. Defaults to C(azure) in C(cluster_secrets_dir).
        type: str
        default: ""
needs: [[backup], [postgresql]]
hosts: {uses: [first backup host, postgresql], requires: [first backup host]}
