---
# SPDX-License-Identifier: Apache-2.0
argument_specs:
  main:
    short_description: Validate the inventory and hosts before making changes
    description:
      - Inspects every host in a single read-only task, then validates the entire inventory on the controller.
      - Reports all problems together, each with its location, the expected value and a suggested fix. This role makes no changes.
    author: The holdfast.persistence authors (@holdfast)
    version_added: 0.1.0
    options:
      preflight_skip_rules:
        description:
          - Names of rules to skip, such as C(etcd_single). The rule name is shown at the end of each reported problem.
        type: list
        elements: str
        default: []
      preflight_extra_groups:
        description:
          - Inventory groups that are unrelated to this collection. You do not need to list parents or children of the collection's groups, or groups
            that contain only cluster hosts.
        type: list
        elements: str
        default: []
      preflight_extra_variables:
        description: Variables that start with a role prefix but are unrelated to this collection.
        type: list
        elements: str
        default: []
      preflight_free_mib:
        description: Minimum free space on each data file system, in MiB.
        type: int
        default: 2048
      preflight_details:
        description: Whether to return validation findings as structured data in addition to the human-readable report.
        type: bool
        default: false
