---
# SPDX-License-Identifier: Apache-2.0
# What is left of ../converged_grown once node4 is gone: etcd has one member too many. Used beside inventories/lab.
all:
  children:
    etcd:
      hosts:
        backup1:
