---
# SPDX-License-Identifier: Apache-2.0
# An ansible-builder definition for AWX and CI. Put the collection's tarball next to this file; see docs/automation.md.
version: 3
images:
  base_image:
    name: fedora:43
dependencies:
  python_interpreter:
    package_system: python3
    python_path: /usr/bin/python3
  ansible_core:
    package_pip: ansible-core>=2.19,<2.23
  ansible_runner:
    package_pip: ansible-runner
  # The collection lists its own dependencies. Git supplies the inventory's commit for the record of runs.
  system: [git-core]
  galaxy:
    collections:
      - {name: holdfast-persistence-0.4.0.tar.gz, type: file}
additional_build_files:
  - {src: holdfast-persistence-0.4.0.tar.gz, dest: collections}
additional_build_steps:
  prepend_galaxy:
    - COPY _build/collections /build
