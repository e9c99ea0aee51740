---
# SPDX-License-Identifier: Apache-2.0
# Whatever an upgrade of PostgreSQL has reached before clients wrote to the new version: the old one serves again. From a copy there is a way
# back until the old data goes. The play defines __upgrade_old, __upgrade_new and __upgrade_primary.
- name: See how far the upgrade is
  holdfast.persistence.postgresql_upgrade:
    step: look
  register: __upgrade_look
  when: "'postgresql' in group_names"

- name: Return to the old data
  vars:
    __return_looks: "{{ groups['postgresql'] | map('extract', hostvars) | map(attribute='__upgrade_look') }}"
    __return_states: "{{ __return_looks | map(attribute='state') }}"
    __return_copied: "{{ __return_states | selectattr('way', 'defined') | length > 0 }}"
    __return_written: "{{ __return_states | map(attribute='reached', default='') | intersect(['open', 'done']) | length > 0 }}"
    __return_ends: "{{ __return_full or not __return_copied or __options.upgrade_action == 'back' }}"
    __return_stopped: "{{ __return_written or __return_looks | selectattr('under_way') | length > 0 }}"
    # The old primary, else a replica whose data the new version has not written to.
    __return_able: >-
      {%- set found = [] -%}
      {%- for host in [__upgrade_primary] + groups['postgresql'] if hostvars[host].__upgrade_look.can_lead_back -%}
      {%- set _ = found.append(host) -%}
      {%- endfor -%}
      {{ found + [''] }}
  when: "'postgresql' in group_names"
  block:
    - name: Refuse to lose what clients have written
      ansible.builtin.assert:
        that: not __return_written or __return_copied and 'writes' in __options.upgrade_accept
        fail_msg: >-
          Nothing was changed. Clients write to the new version already, which the old data knows nothing of.
          {{ 'To lose what they have written since, accept it: -e upgrade_accept=writes' if __return_copied else
             'Run upgrade_postgresql.yml again without upgrade_action: it finishes the upgrade' }}.
        quiet: true

    - name: Refuse if no host has all of the old data
      ansible.builtin.assert:
        that: __return_able | first != ''
        fail_msg: >-
          The new version has written to the data of every host: there is no way back. Run upgrade_postgresql.yml again without upgrade_action: it
          finishes the upgrade.
        quiet: true

    - name: Choose whose data is the cluster's
      ansible.builtin.set_fact:
        __return_leader: "{{ __return_able | first }}"
        __return_full: "{{ __return_stopped }}"

    - name: End the maintenance mode of Patroni
      holdfast.persistence.patroni_member:
        state: resumed
      when: not __return_full

    - name: Stop every member
      holdfast.persistence.unit:
        name: patroni.service
        state: stopped
        enabled: false
      when: __return_full

    # A finished upgrade has left none.
    - name: Write Patroni's configuration for the old version
      ansible.builtin.include_role:
        name: holdfast.persistence.patroni
        tasks_from: coming.yml
      vars:
        __patroni_version: "{{ __upgrade_old.version }}"
        __patroni_config_name: config.before.yml
      when: __return_full and __upgrade_look.state.reached | default('') == 'done'

    - name: Put the old data back
      holdfast.persistence.postgresql_upgrade:
        step: back
        lead: "{{ inventory_hostname == __return_leader }}"
        accept: "{{ __options.upgrade_accept }}"
      when: __return_full

    - name: Run the leader
      ansible.builtin.include_tasks: run_member.yml
      when: __return_full and inventory_hostname == __return_leader

    - name: Run the others
      ansible.builtin.include_tasks: run_member.yml
      when: __return_full and inventory_hostname != __return_leader

    - name: Take away what the copy needed of the old version
      holdfast.persistence.postgresql_upgrade_copy:
        step: tidy
      when: __return_copied and __return_ends and inventory_hostname == (__return_leader if __return_full else __upgrade_primary)

    - name: End the protection of the copy's slots
      holdfast.persistence.patroni_config:
        config: {ignore_slots: null}
      when: __return_copied and __return_ends and inventory_hostname == (__return_leader if __return_full else __upgrade_primary)

    # A copy that nobody has touched yet may take over at the next attempt.
    - name: Forget the upgrade
      holdfast.persistence.postgresql_upgrade:
        step: forget
        accept: "{{ __options.upgrade_accept }}"
      when: __return_ends
