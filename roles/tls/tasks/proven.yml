---
# SPDX-License-Identifier: Apache-2.0
# The next step drops what the last one kept, so it is refused until this record exists: a killed or limited run can't lock hosts out.
- name: proven | Record on the controller that every host has taken the step
  holdfast.persistence._tls_rotation:
    folder: "{{ cluster_plan.tls.folder }}"
    organization: "{{ cluster_plan.name }}"
    step: "{{ tls_rotation_step }}"
    proven: true
  run_once: true
  when: cluster_plan.tls.provider == 'internal'
