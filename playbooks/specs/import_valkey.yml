---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Import the keys of a running Redis or Valkey
    description:
      - Copies the keys while the source is in use, and keeps copying changes until the cutover. The source is only read.
      - Use --check to list the size, the estimated time and every obstacle.
    options:
      import_source:
        description: >-
          URL of the source's primary or of any node of its cluster, as redis://USER:PASSWORD@HOST:PORT, or with rediss:// for TLS.
          Required for copy and cutover.
        type: str
        default: ""
        no_log: true
      import_source_ca:
        description: PEM certificate of the CA that signed the source's certificate. By default, the hosts' trusted CAs are used.
        type: str
        default: ""
      import_action:
        description: >-
          Use copy to start or resume the import, and cutover once the writers have stopped. cleanup ends the import and keeps its keys.
          rollback deletes them and restores the keys that they replaced.
        type: str
        choices: [copy, cutover, rollback, cleanup]
        default: copy
      import_accept:
        description: Obstacles to accept. The message for each one names its value and the consequence.
        type: list
        elements: str
        choices: [clock, databases, existing, field_ttls, memory, recopy, types, writes]
        default: []
      import_timeout:
        description: Number of seconds for which the source or the cluster may be unavailable before the import stops.
        type: int
        default: 600
      confirm_import:
        description: Set to the cluster name to confirm a rollback, or the overwriting of existing keys.
        type: str
        default: ""
needs: [[valkey]]
hosts: {uses: [first valkey host], requires: [first valkey host]}
