---
# SPDX-License-Identifier: Apache-2.0
- name: check | See that every server uses the certificates that are on disk
  holdfast.persistence._tls_check:
    endpoints: "{{ cluster_plan.tls.endpoints }}"
    ca_cert: "{{ cluster_plan.ca_cert }}"
    # The action makes throw-away certificates of each authority in this folder: which of them a server takes shows whom it trusts.
    folder: "{{ cluster_plan.tls.folder if cluster_plan.tls.provider == 'internal' else '' }}"
    organization: "{{ cluster_plan.name }}"
    patience: "{{ cluster_plan.tls.check_patience }}"
