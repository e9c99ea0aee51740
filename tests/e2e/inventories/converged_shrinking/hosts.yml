---
# SPDX-License-Identifier: Apache-2.0
# ../converged_grown after node4 is removed, which leaves one surplus etcd member. Use together with inventories/lab.
all:
  children:
    etcd:
      hosts:
        backup1:
