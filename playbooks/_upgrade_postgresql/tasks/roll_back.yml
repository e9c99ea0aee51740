---
# SPDX-License-Identifier: Apache-2.0
# Whatever an upgrade of PostgreSQL has reached before clients wrote to the new version: the old one serves again. From a copy there is a way
# back until the old data goes. The play defines __upgrade_old, __upgrade_new and __upgrade.
- name: See how far the upgrade is
  holdfast.persistence._postgresql_upgrade:
    step: inspect
  register: __upgrade_now
  when: "'postgresql' in group_names"

- name: Return to the old data
  when: "'postgresql' in group_names"
  block:
    - name: Check that a rollback is possible and loses no writes
      ansible.builtin.fail:
        msg: "{{ __upgrade.rollback_problem }}"
      when: __upgrade.rollback_problem | length > 0

    - name: End the maintenance mode of Patroni
      holdfast.persistence.patroni_member:
        state: resumed
      when: "'resume_patroni' in __upgrade.steps"

    - name: Stop every member
      holdfast.persistence._service:
        units:
          - name: patroni.service
            state: stopped
            enabled: false
      when: "'restart_old' in __upgrade.steps"

    # A finished upgrade has left none.
    - name: Write Patroni's configuration for the old version
      ansible.builtin.include_role:
        name: holdfast.persistence.patroni
        tasks_from: coming.yml
      vars:
        __patroni_version: "{{ __upgrade_old.version }}"
        __patroni_config_name: config.before.yml
      when: "'configure_old' in __upgrade.steps"

    - name: Put the old data back
      holdfast.persistence._postgresql_upgrade:
        step: back
        lead: "{{ inventory_hostname == __upgrade.rollback_leader }}"
        accept: "{{ __options.upgrade_accept }}"
      when: "'restart_old' in __upgrade.steps"

    - name: Run the leader
      ansible.builtin.include_tasks: ../../_common/tasks/start_member.yml
      when: "'restart_old' in __upgrade.steps and inventory_hostname == __upgrade.rollback_leader"

    - name: Run the others
      ansible.builtin.include_tasks: ../../_common/tasks/start_member.yml
      when: "'restart_old' in __upgrade.steps and inventory_hostname != __upgrade.rollback_leader"

    - name: Take away what the copy needed of the old version
      holdfast.persistence._postgresql_upgrade_copy:
        step: tidy
      when: "'remove_copy' in __upgrade.steps"

    - name: End the protection of the copy's slots
      holdfast.persistence.patroni_config:
        config: {ignore_slots: null}
      when: "'remove_copy' in __upgrade.steps"

    # A copy that nobody has touched yet may take over at the next attempt.
    - name: Forget the upgrade
      holdfast.persistence._postgresql_upgrade:
        step: forget
        accept: "{{ __options.upgrade_accept }}"
      when: "'forget' in __upgrade.steps"
