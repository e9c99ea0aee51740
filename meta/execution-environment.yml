---
# SPDX-License-Identifier: Apache-2.0
# Dependencies that ansible-builder installs in an execution environment for this collection.
version: 3
dependencies:
  python: meta/ee-requirements.txt
  system: bindep.txt
