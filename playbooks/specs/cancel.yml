---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Stop a restore, backup, drill, import or upgrade step that is running on the hosts
    description:
      - Such work continues if its playbook is interrupted. Stopping it deletes nothing, and does not affect scheduled jobs.
    options: {}
needs: [[backup, postgresql, valkey]]
hosts: {uses: [backup, postgresql, valkey], limit: any}
