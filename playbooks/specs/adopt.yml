---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Take an existing PostgreSQL into a cluster
    description:
      - The cluster follows the server in the group standalone; then that server stops, and the cluster leads. Its data is never touched.
      - With --check it only says what prevents an adoption. Run it again after an interruption.
    options:
      confirm_adopt:
        description: The cluster's name. Nothing is done without it.
        type: str
        default: ""
      adopt_name:
        description: Name of the old server.
        type: str
        default: main
      adopt_accept:
        description: Losses that are known, each by the word in the message.
        type: list
        elements: str
        default: []
# Playbooks that this one runs, whose variables it takes as well.
includes: [site]
hosts: {uses: [all], requires: [all]}
