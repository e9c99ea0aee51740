---
# SPDX-License-Identifier: Apache-2.0
- name: Issue and install the host's certificates
  holdfast.persistence._tls_files:
