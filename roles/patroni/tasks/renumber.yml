---
# SPDX-License-Identifier: Apache-2.0
- name: renumber | Apply the configuration
  ansible.builtin.import_tasks: configure.yml

# A running Patroni takes new addresses of etcd from etcd alone (reload_config in dcs/etcd.py of Patroni 4.0): one that lost all members
# at once never finds them again. A new process does, and takes PostgreSQL over as it runs.
# Nor does a Patroni reload while it waits for the end of a primary, which takes minutes if the archive has moved too.
- name: renumber | Bring Patroni to the new addresses
  # Otherwise one rescued host takes the others into the rescue, and later plays leave those out.
  any_errors_fatal: false
  block:
    - name: renumber | Use the certificate that names the new address
      ansible.builtin.import_tasks: certificate.yml
      when: not ansible_check_mode

    - name: renumber | Wait until Patroni finds etcd
      holdfast.persistence.patroni_cluster_info:
      module_defaults:
        group/holdfast.persistence.patroni: "{{ cluster_plan.patroni.connection }}"
      retries: "{{ cluster_plan.timing.patroni.ttl // 2 }}"
      delay: 2
      when: not ansible_check_mode
  rescue:
    # In good order it would stop PostgreSQL; killed, it is started again by systemd.
    - name: renumber | Begin a new process of a Patroni that keeps the old addresses
      ansible.builtin.command:
        argv: [systemctl, kill, --kill-whom=main, --signal=KILL, patroni.service]
      changed_when: true
      any_errors_fatal: true
