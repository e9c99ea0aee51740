---
# SPDX-License-Identifier: Apache-2.0
# What ansible-builder puts into an execution environment that has this collection.
version: 3
dependencies:
  python: meta/ee-requirements.txt
  system: bindep.txt
