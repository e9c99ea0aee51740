---
# SPDX-License-Identifier: Apache-2.0
- name: rotate | Refuse what cannot be rotated here
  ansible.builtin.assert:
    that: cluster_plan.tls.provider == 'internal' or tls_rotation_step == 'leaves'
    fail_msg: >-
      Nothing was changed. tls_provider is 'own', so an authority of your own issues the certificates: put both authorities into
      {{ cluster_plan.tls.folder }}/ca.crt, run
      this playbook without rotate_certificates_ca, then put the new certificates there and run the playbook again, then remove the old authority
      and run the playbook a third time.
    quiet: true
  run_once: true

# Only files change here. The hosts get them from the role's main entry, one after the other.
- name: rotate | Take the step on the controller
  holdfast.persistence._tls_rotation:
    folder: "{{ cluster_plan.tls.folder }}"
    organization: "{{ cluster_plan.name }}"
    step: "{{ tls_rotation_step }}"
    ca_days: "{{ cluster_plan.tls.ca_days }}"
  run_once: true
  when: cluster_plan.tls.provider == 'internal'
