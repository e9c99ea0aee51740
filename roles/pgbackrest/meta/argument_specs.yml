---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Physical backups and WAL of PostgreSQL
    description:
      - Configures pgBackRest on the PostgreSQL hosts and on the hosts of the group C(backup), with any number of repositories.
      - Hosts talk to each other over mutual TLS with certificates of the role C(tls); nothing needs SSH between them.
      - Which member is primary is found out by pgBackRest at each run, so that nothing is to be set up after a failover.
      - Without a repository nothing is configured.
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.2.0
    options:
      pgbackrest_repositories:
        description:
          - The repositories. WAL goes to all of them. The position is the number that pgBackRest knows a repository by, so add
            new ones at the end.
          - Computed if not given, one of the type V(host) on the first host of the group C(backup), or none where that group is empty.
        type: list
        elements: dict
        options:
          name:
            description: Name, for messages and for the secret C(pgbackrest_<name>).
            type: str
            required: true
          type:
            description: V(host) is a folder on a host of the group C(backup); V(disk) one on the PostgreSQL hosts themselves.
            type: str
            choices: [host, disk, s3, azure]
            required: true
          host:
            description:
              - Name of a host of the group C(backup). For the type V(host) the first one if not given.
              - An object store with a host is reached through that host, so that PostgreSQL hosts have neither its key nor the passphrase.
            type: str
          path:
            description: Absolute path of the repository. C(/var/lib/pgbackrest) if not given; in an object store C(/<cluster_name>).
            type: str
          shared:
            description: Whether a V(disk) is the same on all PostgreSQL hosts, such as an NFS mount.
            type: bool
          encrypt:
            description: Whether the content is encrypted (AES-256) before it leaves the host. Can't be changed later. True if not given.
            type: bool
          passphrase:
            description: Passphrase of the encryption. If not given, the secret C(pgbackrest_<name>) is made and used; keep a copy elsewhere.
            type: str
            no_log: true
          locked:
            description: Whether the object store keeps what somebody deletes or overwrites (docs/backup.md). Preflight warns if not.
            type: bool
          retention_full:
            description: Number of full backups to keep, or of days with O(pgbackrest_repositories[].retention_full_type=time). 2 if not given.
            type: int
          retention_full_type:
            description: What O(pgbackrest_repositories[].retention_full) counts. V(count) if not given.
            type: str
            choices: [count, time]
          retention_diff:
            description: Number of differential backups to keep. All of a kept full backup if not given.
            type: int
          bundle:
            description: Whether small files are stored together. True if not given.
            type: bool
          block:
            description: Whether only changed blocks of a file are stored in differential and incremental backups. True if not given.
            type: bool
          bucket:
            description: Bucket of an V(s3) repository.
            type: str
          endpoint:
            description: Name or address of the object store's server.
            type: str
          region:
            description: Region of an V(s3) repository.
            type: str
          key:
            description: Access key of V(s3), account key or SAS token of V(azure).
            type: str
            no_log: true
          key_secret:
            description: Secret access key of V(s3).
            type: str
            no_log: true
          key_type:
            description: Kind of key. For V(s3) V(shared), V(auto) or V(web-id), for V(azure) V(shared), V(sas) or V(auto). V(shared) if not given.
            type: str
            choices: [shared, auto, web-id, sas]
          account:
            description: Account of an V(azure) repository.
            type: str
          container:
            description: Container of an V(azure) repository.
            type: str
          uri_style:
            description: Whether bucket or account are part of the host name or of the path. V(host) if not given.
            type: str
            choices: [host, path]
          port:
            description: Port of the object store. 443 if not given.
            type: int
          ca_file:
            description: File on the hosts with the certificates by which the object store is verified. The system's own if not given.
            type: str
          options:
            description: More options of pgBackRest for this repository, without the prefix C(repoN-).
            type: dict
      pgbackrest_backup_standby:
        description: Whether files are copied from a standby. V(prefer) takes the primary where no standby is up; pgBackRest 2.45 takes it always then.
        type: str
        choices: [prefer, always, never]
        default: prefer
      pgbackrest_process_max:
        description: Number of processes that copy, push and restore.
        type: int
        default: 2
      pgbackrest_compress_type:
        description: How files and WAL are compressed.
        type: str
        choices: [none, gz, lz4, zst, bz2]
        default: zst
      pgbackrest_compress_level:
        description: How hard it compresses, as a number that the type knows; for C(zst) from 1 to 19.
        type: int
        default: 3
      pgbackrest_start_fast:
        description: Whether a backup begins with a checkpoint of its own in place of waiting for the next one.
        type: bool
        default: true
      pgbackrest_archive_async:
        description: Whether WAL is pushed and fetched ahead, by several processes.
        type: bool
        default: true
      pgbackrest_archive_timeout:
        description: After how many seconds a WAL segment that is not full is archived; the most that can be lost with all members.
        type: int
        default: 60
      pgbackrest_archive_get_queue_max:
        description: How much WAL is fetched ahead, with unit; the most that O(pgbackrest_spool_dir) takes.
        type: str
        default: 128MiB
      pgbackrest_archive_push_queue_max:
        description:
          - How much WAL may wait on the primary, with unit, before it is DROPPED so that the disk doesn't fill. What is dropped is missing
            from the archive, and point-in-time recovery past it needs a new backup.
          - Empty never drops WAL.
        type: str
        default: ""
      pgbackrest_archive_get_io_timeout:
        description: How many seconds a replica waits for a repository that does not answer, as a promotion asks it for history first.
        type: int
        default: 10
      pgbackrest_spool_dir:
        description: Folder on the PostgreSQL hosts for what is on its way.
        type: path
        default: /var/spool/pgbackrest
      pgbackrest_options:
        description: More options of pgBackRest for the section C([global]). They come last.
        type: dict
        default: {}
