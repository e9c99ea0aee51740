# SPDX-License-Identifier: Apache-2.0
name: Something is missing
description: An operation, setting, platform or check that the collection should support.
labels: [wish]
body:
  - type: textarea
    id: need
    attributes:
      label: What are you trying to do
      description: The operator's task, with the number of hosts and which tiers they run.
    validations: {required: true}
  - type: textarea
    id: today
    attributes:
      label: How you do that today
      description: By hand, by another collection or operator, or not at all.
  - type: textarea
    id: done
    attributes:
      label: How you would see that the wish is fulfilled
      description: A command and what its output says.
