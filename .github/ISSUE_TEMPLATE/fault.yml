# SPDX-License-Identifier: Apache-2.0
name: Bug report
description: A playbook failed, made an unexpected change, or reported incorrect information.
labels: [fault]
body:
  - type: input
    id: version
    attributes:
      label: Collection version
      description: The output of `ansible-galaxy collection list holdfast.persistence`, or the commit.
    validations: {required: true}
  - type: input
    id: platform
    attributes:
      label: Controller and hosts
      description: The controller's ansible-core and Python versions, the hosts' Debian release, and the connection settings (SSH user, become).
    validations: {required: true}
  - type: textarea
    id: inventory
    attributes:
      label: Inventory
      description: Groups and variables. Redact names, addresses and secrets.
      render: yaml
    validations: {required: true}
  - type: textarea
    id: seen
    attributes:
      label: Steps to reproduce, expected result and actual result
      description: Include the command line and all output from the first affected task onward.
      render: text
    validations: {required: true}
  - type: textarea
    id: check
    attributes:
      label: check.yml
      description: The current output of `holdfast.persistence.check`.
      render: text
