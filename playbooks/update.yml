---
# SPDX-License-Identifier: Apache-2.0
# Upgrades packages and applies pending restarts, one component and one host at a time, replicas first. Stops at the first unhealthy member; rerun the
# playbook to resume.
# Use --tags with etcd, patroni, pgbackrest, balancer or valkey to update one component, and `-e update_packages=false` to apply only pending restarts.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: update

- name: Acquire the run lock
  ansible.builtin.import_playbook: _common/lock.yml

- name: Check the preconditions
  ansible.builtin.import_playbook: _common/preconditions.yml
  vars:
    __action: roll
  tags: [patroni]

- name: Update the apt cache
  hosts: etcd:postgresql:balancer:backup:valkey
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [always]
  tasks:
    # Refreshing the cache does not affect running services, so it does not count as a change.
    - name: Update the apt cache
      ansible.builtin.apt:
        update_cache: true
        lock_timeout: 300
      changed_when: false
      when: __options.update_packages

- name: Update etcd
  hosts: etcd
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [etcd]
  roles:
    - role: holdfast.persistence.plan
  vars:
    __operation: update_etcd
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Update the PostgreSQL replicas
  hosts: postgresql
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [patroni]
  vars:
    __operation: update_postgresql
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Switch over to an updated replica
  ansible.builtin.import_playbook: switchover.yml
  tags: [patroni]
  when: lookup('holdfast.persistence._stage_variables', 'update_postgresql').needs_switchover | default(false)

- name: Update the old primary and apply the remaining settings
  hosts: postgresql:balancer
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [patroni]
  vars:
    __operation: update_postgresql
    __stage: primary
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

# pgBackRest requires the same version on all hosts, so they are updated together. PostgreSQL retries any WAL archiving that fails in the meantime.
- name: Update pgBackRest
  hosts: postgresql:backup
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [pgbackrest]
  tasks:
    - name: Update pgBackRest
      ansible.builtin.import_role:
        name: holdfast.persistence.pgbackrest
        tasks_from: update.yml
      when: cluster_plan.archiving

- name: Update the load balancers
  hosts: balancer
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  tags: [balancer]
  any_errors_fatal: true
  roles:
    - role: holdfast.persistence.cluster
  vars:
    __operation: update_balancers
  tasks:
    - name: Run the operation
      ansible.builtin.import_tasks: _operation/tasks/main.yml

- name: Upgrade the Valkey packages without restarting the servers
  hosts: valkey
  gather_facts: false
  strategy: ansible.builtin.linear
  become: true
  any_errors_fatal: true
  tags: [valkey]
  roles:
    - role: holdfast.persistence.cluster
  tasks:
    - name: Configure the package sources
      ansible.builtin.include_role:
        name: holdfast.persistence.host
        tasks_from: sources.yml

    - name: Upgrade the packages
      ansible.builtin.apt:
        name: "{{ cluster_plan.platform.packages.valkey }}"
        state: latest # noqa: package-latest
        # The suite may have just been added.
        update_cache: true
        lock_timeout: 300
        # Otherwise the package would restart every instance on the host simultaneously.
        policy_rc_d: 101
      when: __options.update_packages

- name: Perform a rolling restart of Valkey to apply updates
  ansible.builtin.import_playbook: _site/valkey.yml

- name: Reboot the hosts if required
  ansible.builtin.import_playbook: reboot.yml
  tags: [always]
  when: __options.update_reboot == 'auto'
