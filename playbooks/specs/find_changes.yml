---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: List drops, truncations and mass changes in the WAL
    description:
      - Searches the WAL on the backup host, and prints the command that undoes each transaction. The databases are not modified.
    options:
      find_changes_since:
        description: Start of the period, either a timestamp with a UTC offset, or a duration before now such as 30m, 6h or 2d.
        type: str
        default: 24h
      find_changes_until:
        description: End of the period, in the same format. Defaults to now.
        type: str
        default: ""
      find_changes_database:
        description: Database to which the list is limited.
        type: str
        default: ""
      find_changes_table:
        description: Table to which the list is limited, in schema.table format. A partitioned table includes its partitions.
        type: str
        default: ""
      find_changes_min_rows:
        description: Number of rows that a transaction must have deleted or updated to be listed. Drops and truncations are always listed.
        type: int
        default: 100
      find_changes_limit:
        description: Maximum number of transactions to list. The latest are kept.
        type: int
        default: 100
      find_changes_timeout:
        description: Number of seconds without progress after which the search fails. Its total duration is not limited.
        type: int
        default: 600
needs: [[backup], [postgresql]]
hosts: {uses: [first backup host], requires: [first backup host]}
