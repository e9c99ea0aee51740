---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Configure PostgreSQL physical backups and WAL archiving
    description:
      - Configures pgBackRest on the PostgreSQL hosts and the hosts in the C(backup) group. Multiple repositories are supported.
      - Hosts communicate over mutual TLS with certificates from the C(tls) role. SSH access between hosts is not required.
      - pgBackRest detects the primary on every run, so no reconfiguration is needed after a failover.
      - The role does nothing if no repository is defined.
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.2.0
    options:
      pgbackrest_repositories:
        description:
          - Backup repositories. WAL is archived to all of them. The list position determines the pgBackRest repository number, so always append new
            repositories.
          - Defaults to one V(host) repository on the first host in the C(backup) group. If that group is empty, no repository is configured.
        type: list
        elements: dict
        options:
          name:
            description: Repository name, used in messages and in the name of the C(pgbackrest_<name>) secret.
            type: str
            required: true
          type:
            description: Repository type. V(host) is a directory on a host in the C(backup) group, and V(disk) is a directory on the PostgreSQL hosts.
            type: str
            choices: [host, disk, s3, azure, sftp]
            required: true
          host:
            description:
              - Name of a host in the C(backup) group. For V(host) repositories, defaults to the first host in the group.
              - For object storage, setting this option routes all access through the specified host. The access key and passphrase are then not stored on the
                PostgreSQL hosts.
            type: str
          path:
            description: Absolute path of the repository. Defaults to C(/var/lib/pgbackrest), or C(/<cluster_name>) in an object store. Required for V(sftp).
            type: str
          shared:
            description: Whether a V(disk) repository is shared by all PostgreSQL hosts, for example over NFS.
            type: bool
          encrypt:
            description: Whether to use client-side encryption (AES-256). Cannot be changed later. Defaults to V(true).
            type: bool
          passphrase:
            description: Encryption passphrase. Defaults to the generated secret C(pgbackrest_<name>). Keep a copy in a separate location.
            type: str
            no_log: true
          locked:
            description: >-
              Whether the object store retains deleted or overwritten objects (docs/immutable_backups.md). Preflight issues a warning unless this is
              V(true). On S3, C(site.yml) and a daily job verify the lock.
            type: bool
          snapshot_days:
            description: >-
              Number of days for which the protected copy of a V(host) repository keeps deleted and overwritten files. Defaults to 7.
              V(0) disables the copy.
            type: int
          snapshot_path:
            description: Directory for the protected copy, which only root may control. Defaults to the repository's path followed by C(-snapshots).
            type: str
          retention_full:
            description:
              - Number of full backups to keep. With O(pgbackrest_repositories[].retention_full_type=time), this is the retention period in days.
              - If neither is set, the last 30 days can be restored. If the disk runs short, the oldest backups expire sooner, but two full backups
                are always kept.
            type: int
          retention_full_type:
            description: Whether O(pgbackrest_repositories[].retention_full) is a backup count or a time period. Defaults to V(count) if that is set.
            type: str
            choices: [count, time]
          retention_diff:
            description: Number of differential backups to keep. By default, they are kept until their full backup expires.
            type: int
          bundle:
            description: Whether to combine small files into bundles in the repository. Defaults to V(true).
            type: bool
          block:
            description: Whether differential and incremental backups store only the changed blocks of a file. Defaults to V(true).
            type: bool
          bucket:
            description: Bucket name for an V(s3) repository.
            type: str
          endpoint:
            description: Host name or address of the object store or SFTP server.
            type: str
          region:
            description: Region of an V(s3) repository.
            type: str
          key:
            description: Access key ID for V(s3) repositories. For V(azure) repositories, the account key or SAS token.
            type: str
            no_log: true
          key_secret:
            description: Secret access key for V(s3) repositories.
            type: str
            no_log: true
          key_type:
            description: Key type. S3 supports V(shared), V(auto) and V(web-id). Azure supports V(shared), V(sas) and V(auto). Defaults to V(shared).
            type: str
            choices: [shared, auto, web-id, sas]
          account:
            description: Storage account name for an V(azure) repository.
            type: str
          container:
            description: Container name for an V(azure) repository.
            type: str
          uri_style:
            description: Whether the bucket or account name appears in the host name or in the URL path. Defaults to V(host).
            type: str
            choices: [host, path]
          port:
            description: Port of the object store. Defaults to 443, or to 22 for V(sftp).
            type: int
          ca_file:
            description: Path on the hosts to the CA bundle used to verify the object store. Defaults to the system trust store.
            type: str
          user:
            description: User name on an V(sftp) server.
            type: str
          private_key:
            description: Content of the user's SSH private key, without a passphrase.
            type: str
            no_log: true
          known_hosts:
            description: All of the V(sftp) server's host keys, as C(ssh-keyscan) prints them. A server with any other key is rejected.
            type: str
          options:
            description: Additional pgBackRest options for this repository, without the C(repoN-) prefix.
            type: dict
      pgbackrest_backup_standby:
        description:
          - Whether to back up from a standby. V(prefer) falls back to the primary if no standby is available. With pgBackRest 2.45, V(prefer) always
            uses the primary.
        type: str
        choices: [prefer, always, never]
        default: prefer
      pgbackrest_process_max:
        description: >-
          Number of parallel processes for backup, archiving and restore. With V(0), a restore uses one process per core (2 to 32),
          and the other commands use one per four cores (2 to 8).
        type: int
        default: 0
      pgbackrest_compress_type:
        description: Compression algorithm for backups and WAL.
        type: str
        choices: [none, gz, lz4, zst, bz2]
        default: zst
      pgbackrest_compress_level:
        description: Compression level. Higher numbers compress more. The valid range depends on the algorithm, for example 1 to 19 for C(zst).
        type: int
        default: 3
      pgbackrest_start_fast:
        description: Whether a backup forces an immediate checkpoint instead of waiting for the next one.
        type: bool
        default: true
      pgbackrest_archive_async:
        description: Whether to archive and prefetch WAL asynchronously, using multiple processes.
        type: bool
        default: true
      pgbackrest_archive_timeout:
        description: Number of seconds after which a partially filled WAL segment is archived. This limits data loss if all members are lost.
        type: int
        default: 60
      pgbackrest_archive_get_queue_max:
        description: Maximum amount of WAL to prefetch, for example V(128MiB). This limits the size of O(pgbackrest_spool_dir).
        type: str
        default: 128MiB
      pgbackrest_archive_push_queue_max:
        description:
          - Maximum amount of unarchived WAL on the primary. Specify a size such as V(10GiB). Beyond this limit, WAL is discarded to keep the disk from
            filling up. This leaves a gap in the archive, and point-in-time recovery past the gap requires a new backup.
          - If empty, WAL is never dropped.
        type: str
        default: ""
      pgbackrest_archive_get_io_timeout:
        description: >-
          I/O timeout for fetching WAL from a repository, in seconds. Replicas fetch the timeline history before promotion, so an unresponsive repository
          delays failover.
        type: int
        default: 10
      pgbackrest_spool_dir:
        description: Spool directory for asynchronous archiving on the PostgreSQL hosts.
        type: path
        default: /var/spool/pgbackrest
      pgbackrest_options:
        description: Additional pgBackRest options, appended to the C([global]) section.
        type: dict
        default: {}
