---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Build or refresh a cluster from another cluster's backups
    description:
      - It takes the confirmation and recovery target of restore_postgresql.yml. Run it again after an interruption.
    options:
      clone_source:
        description: The name of the source cluster and one of its repositories, which is only read.
        type: dict
        default: {}
        options:
          cluster_name: {description: The name of the source cluster., type: str}
          type: {description: The type of the repository., type: str, choices: [s3, azure, disk]}
          path: {description: The path of the repository. In an object store the default is the source's name., type: str}
          encrypt: {description: Whether the repository is encrypted. The default is true., type: bool}
          passphrase: {description: The passphrase of the repository., type: str, no_log: true}
          bucket: {description: The S3 bucket., type: str}
          region: {description: The S3 region., type: str}
          account: {description: The Azure account., type: str}
          container: {description: The Azure container., type: str}
          endpoint: {description: The server of the object store., type: str}
          port: {description: The port of the object store., type: int}
          uri_style: {description: Where the bucket or account appears in a URI., type: str, choices: [host, path]}
          ca_file: {description: The file on the hosts with the CA of the object store., type: str}
          key_type: {description: The type of the key., type: str, choices: [shared, auto, web-id, sas]}
          key: {description: The access key or token., type: str, no_log: true}
          key_secret: {description: The secret access key of S3., type: str, no_log: true}
          options: {description: Further repository options of pgBackRest., type: dict, no_log: true}
      clone_sql:
        description: SQL that runs as the superuser before any client can connect, for example to mask personal data.
        type: list
        elements: dict
        default: []
        options:
          database: {description: The database., type: str, required: true}
          query: {description: One or more statements., type: str, required: true}
includes: [restore_postgresql, site]
needs: [[postgresql]]
hosts: {uses: [all], requires: [all]}
