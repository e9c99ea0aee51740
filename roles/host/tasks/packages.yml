---
# SPDX-License-Identifier: Apache-2.0
# ucf installs this file without flushing it to disk, so a power cut can leave it empty. Debian would then ignore createcluster.d
# and create a default PostgreSQL cluster on port 5432.
- name: packages | Check whether createcluster.conf is empty
  ansible.builtin.stat:
    path: /etc/postgresql-common/createcluster.conf
  register: __host_createcluster

- name: packages | Restore the default createcluster.conf
  ansible.builtin.copy:
    src: /usr/share/postgresql-common/createcluster.conf
    dest: /etc/postgresql-common/createcluster.conf
    remote_src: true
    mode: "0644"
  when: __host_createcluster.stat.exists and __host_createcluster.stat.size == 0

- name: packages | Finish an interrupted installation
  ansible.builtin.include_tasks: repair_packages.yml
  when: cluster_plan.host.dpkg_interrupted and not ansible_check_mode

- name: packages | Install the missing packages
  when: cluster_plan.host.missing_packages | length > 0
  block:
    - name: packages | Prevent the packages from starting default instances
      holdfast.persistence._service:
        files:
          - path: /etc/postgresql-common/createcluster.d/holdfast.conf
            template: createcluster.conf.j2
            only_if: "{{ 'postgresql' in group_names or 'backup' in group_names }}"
          - "{{ cluster_plan.host.exporter_conditions }}"
          # The roles enable these once they are configured. Until then, a reboot would start Debian's default instances.
          - path: /etc/systemd/system-preset/10-holdfast.preset
            lines: [disable etcd.service, disable valkey-server.service, disable valkey-sentinel.service, disable pgbouncer.service, disable haproxy.service]
            only_if: "{{ cluster_plan.host.missing_packages | select('match', 'etcd|valkey|pgbouncer|haproxy') | length > 0 }}"

    # With policy-rc.d 101, nothing starts before it is configured. The lists are always updated, because images ship with empty ones
    # that have a recent time stamp.
    - name: packages | Install all packages in one transaction
      ansible.builtin.apt:
        name: "{{ cluster_plan.host.missing_packages }}"
        install_recommends: false
        policy_rc_d: 101
        update_cache: true
        lock_timeout: 300
      environment:
        # Otherwise, the packages' scripts reload systemd about 20 times. It loads new units on demand (ENVIRONMENT.md in systemd's source).
        SYSTEMD_OFFLINE: "1"
      when: not ansible_check_mode

    # A bare host has no package lists, and check mode must not download any.
    - name: packages | Show what would be installed
      ansible.builtin.debug:
        msg: "Would install {{ cluster_plan.host.missing_packages | sort | join(', ') }}"
      changed_when: true
      when: ansible_check_mode

# Debian's PgBouncer unit runs as postgres, which is the superuser of a PostgreSQL server on the same host.
- name: packages | Create the missing system users
  ansible.builtin.user:
    name: "{{ item }}"
    system: true
    home: /nonexistent
    create_home: false
    shell: /usr/sbin/nologin
  loop: "{{ cluster_plan.host.missing_users }}"
