---
# SPDX-License-Identifier: Apache-2.0
# The other roles depend on this one and not on `cluster`, because a skipped task starts a process for each host and `meta` does not.
- name: Skip this role if cluster_plan is already set
  ansible.builtin.meta: end_role
  when: cluster_plan.platform is defined and __options is defined
  tags: [always]

- name: Gather facts and resolve the inventory
  ansible.builtin.include_role:
    name: holdfast.persistence.cluster
    # The defaults of other roles refer to its variables.
    public: true
  tags: [always]
