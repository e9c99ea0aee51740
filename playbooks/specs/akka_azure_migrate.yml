---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Bring a journal of Akka.NET from Azure
    description:
      - Events of Azure Table and snapshots of Azure Blob go into tables that the application has made. Only what these lack is read.
      - Run it while actors work, as often as you like, and once more when they have stopped. With --check it only says what it would bring.
    options:
      akka_azure_migrate_database:
        description: The database of the journal.
        type: str
        default: ""
      akka_azure_migrate_connection_string:
        description: >-
          Connection string of the storage account. C(AZURE_STORAGE_CONNECTION_STRING) of this machine's environment if not given, which no
          list of processes shows.
        type: str
        default: ""
        no_log: true
      akka_azure_migrate_account:
        description: Name of the storage account, to be reached with what azure-identity finds on this machine, in place of a connection string.
        type: str
        default: ""
      akka_azure_migrate_table:
        description: Table of the journal.
        type: str
        default: AkkaPersistenceDefaultTable
      akka_azure_migrate_container:
        description: Container of the snapshots.
        type: str
        default: akka-persistence-default-container
      akka_azure_migrate_snapshots_folder:
        description: Folder of the snapshots in their container, if the plugin has one set.
        type: str
        default: ""
      akka_azure_migrate_accept_adapters:
        description: Whether manifests of event adapters may be lost, for which PostgreSQL's journals have no column.
        type: bool
        default: false
      akka_azure_migrate_mapping:
        description: The table mapping of the application.
        type: str
        choices: [default, postgresql]
        default: default
      akka_azure_migrate_schema:
        description: The schema of the journal; the usual one of the mapping if not given.
        type: str
        default: ""
      akka_azure_migrate_snapshot_schema:
        description: The schema of the snapshots; the usual one of the mapping if not given.
        type: str
        default: ""
      akka_azure_migrate_offsets:
        description: Offsets that readers by tag have stored, by a name of your choice; the result tells the new ones.
        type: dict
        default: {}
      akka_azure_migrate_dir:
        description: Folder on this machine for what is on its way. C(azure) in C(cluster_secrets_dir) if not given.
        type: str
        default: ""
# Groups without whose hosts it would do nothing: one of each list.
needs: [[backup], [postgresql]]
hosts: {uses: [first backup host, postgresql], requires: [first backup host]}
