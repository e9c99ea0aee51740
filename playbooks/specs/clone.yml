---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Build or refresh a cluster from another cluster's backups
    description:
      - Accepts the same confirmation and recovery target variables as restore_postgresql.yml.
      - Rerun the playbook to resume after an interruption.
    options:
      clone_source:
        description: Source cluster and repository to restore from. The repository is never modified.
        type: dict
        default: {}
        options:
          cluster_name: {description: The name of the source cluster., type: str}
          type: {description: The repository type., type: str, choices: [s3, azure, sftp, disk]}
          path: {description: The repository path. Defaults to the source cluster name for object stores., type: str}
          encrypt: {description: Whether the repository is encrypted. The default is true., type: bool}
          passphrase: {description: The repository passphrase., type: str, no_log: true}
          bucket: {description: The S3 bucket., type: str}
          region: {description: The S3 region., type: str}
          account: {description: The Azure storage account name., type: str}
          container: {description: The Azure container., type: str}
          endpoint: {description: The object store endpoint., type: str}
          port: {description: The object store port., type: int}
          uri_style: {description: Whether the bucket or account name appears in the host name or in the URL path., type: str, choices: [host, path]}
          ca_file: {description: Path on the hosts to the object store's CA certificate., type: str}
          key_type: {description: The authentication method for the object store., type: str, choices: [shared, auto, web-id, sas]}
          key: {description: The access key or token., type: str, no_log: true}
          key_secret: {description: The S3 secret access key., type: str, no_log: true}
          user: {description: The SFTP user., type: str}
          private_key: {description: The content of the user's SSH private key., type: str, no_log: true}
          known_hosts: {description: The SFTP server's host keys., type: str}
          options: {description: Additional pgBackRest repository options., type: dict, no_log: true}
      clone_sql:
        description: SQL to run before clients can connect, for example to mask personal data.
        type: list
        elements: dict
        default: []
        options:
          database: {description: Database to run the query in., type: str, required: true}
          query: {description: One or more SQL statements to run., type: str, required: true}
          role:
            description: Role whose privileges the query has. By default, it has those of the database's owner and can write to every table.
            type: str
      restore_repository_time:
        description: >-
          Time with a UTC offset at which the backups were still intact. The source must be a versioned S3 bucket, which is
          downloaded as it was then; see docs/immutable_backups.md.
        type: str
        default: ""
includes: [restore_postgresql, site]
needs: [[postgresql]]
hosts: {uses: [all], requires: [all]}
