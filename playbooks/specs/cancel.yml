---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Stop a restore, backup, drill or upgrade step that is running on the hosts
    description:
      - Such work continues if its playbook is interrupted. Stopping it deletes nothing, and does not affect scheduled jobs.
    options: {}
needs: [[backup, postgresql]]
hosts: {uses: [backup, postgresql], limit: any}
