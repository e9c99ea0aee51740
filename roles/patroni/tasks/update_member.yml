---
# SPDX-License-Identifier: Apache-2.0
# One step. All hosts walk through all steps together; the step's own host acts. Whatever fails here ends the play for all.
- name: update_member | One step
  any_errors_fatal: true
  when: inventory_hostname == __patroni_step.name
  module_defaults:
    group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
  block:
    - name: update_member | Begin only while the cluster is healthy
      holdfast.persistence.patroni_cluster_info:
        wait: 60
        expect: "{{ cluster_plan.patroni.healthy }}"
      register: __patroni_before

    - name: update_member | Leave the primary alone
      ansible.builtin.assert:
        that: __patroni_before.leader != inventory_hostname
        fail_msg: "{{ inventory_hostname }} leads now, so it was not restarted: leadership moved meanwhile"
        quiet: true

    - name: update_member | Upgrade the packages, the servers run on
      ansible.builtin.apt:
        name: "{{ __patroni_step.upgrade }}"
        state: latest # noqa: package-latest
        # The package would restart PostgreSQL behind Patroni's back.
        policy_rc_d: 101
        lock_timeout: 300
      when: __patroni_step.upgrade | length > 0

    - name: update_member | Restart Patroni and PostgreSQL
      ansible.builtin.systemd_service:
        name: patroni.service
        state: restarted
      when: __patroni_step.restart == 'patroni'

    - name: update_member | Restart PostgreSQL
      holdfast.persistence.patroni_member:
        state: restarted
        pending: true
        wait: 120
      when: __patroni_step.restart == 'postgresql'

    - name: update_member | Wait until the cluster is healthy again
      ansible.builtin.import_tasks: healthy.yml
  rescue:
    # Patroni answers only that the restart failed; why stands in the journal.
    - name: update_member | Find out why PostgreSQL did not start
      holdfast.persistence._query:
        module: holdfast.persistence.patroni_cluster_info
        options: "{{ cluster_plan.patroni.connection | combine({'expect': cluster_plan.patroni.healthy, 'unit': 'patroni.service'}) }}"
      register: __patroni_why
      when: ansible_failed_task.action == 'holdfast.persistence.patroni_member'

    - name: update_member | Show how to continue
      ansible.builtin.fail:
        msg: >-
          Stopped at {{ inventory_hostname }} ({{ ansible_failed_task.name }}): {{ ansible_failed_result.msg | default('failed') }}
          {{ __patroni_why.errors | default([]) | join(' ') }}
          The other members were not touched. Repair this member, then run update.yml again: the update continues here.
