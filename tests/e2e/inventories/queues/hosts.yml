---
# SPDX-License-Identifier: Apache-2.0
# The applications of the job queue tests. Used together with inventories/lab.
all:
  vars:
    applications:
      - {name: python_jobs, language: python, valkey: true}
      - {name: node_jobs, language: node, valkey: true}
      - {name: ruby_jobs, language: ruby, valkey: true}
