---
# SPDX-License-Identifier: Apache-2.0
- name: check | Verify that all servers use the installed certificates
  holdfast.persistence._tls_check:
    endpoints: "{{ cluster_plan.tls.endpoints }}"
    ca_cert: "{{ cluster_plan.ca_cert }}"
    test_trust: "{{ cluster_plan.tls.provider == 'internal' }}"
    wait_timeout: "{{ cluster_plan.tls.check_timeout }}"
