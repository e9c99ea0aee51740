---
# SPDX-License-Identifier: Apache-2.0
# __etcd_start: true to also start the member.
- name: configure | Validate the certificates
  ansible.builtin.include_tasks: validate.yml
  when: (cluster_plan.etcd.peer_name | length > 0 or cluster_plan.tls.revoked | length > 0) and not ansible_check_mode

- name: configure | Configure the member
  holdfast.persistence._service:
    files:
      - {path: "{{ __etcd_settings }}", template: etcd.env.j2}
      # Only a member without data reads this file, so adding a member restarts none of the others.
      - {path: "{{ __etcd_bootstrap }}", template: bootstrap.env.j2}
      - {path: "{{ __etcd_drop_in }}", template: drop-in.conf.j2}
      # The postinst script of etcd-server 3.5.16-4 sets the owner only when it creates the user, so an interrupted installation
      # can leave this directory accessible only to root. The trailing slash allows it to be a symbolic link.
      - {path: /var/lib/etcd/, owner: etcd, mode: "0700"}
      - {path: "{{ cluster_plan.etcd.data_dir }}", owner: etcd, mode: "0700"}
    units:
      - name: etcd.service
        enabled: true
        # A new cluster is not ready until a majority of its members have started.
        no_block: true
        restart_on: ["{{ __etcd_settings }}", "{{ __etcd_drop_in }}", "{{ cluster_plan.ca_cert }}"]
        defer: [restart]
        guard: "{{ cluster_plan.etcd.health_check }}"
        guard_timeout: "{{ cluster_plan.etcd.restart_timeout }}"
        only_if: "{{ __etcd_start | default(false) }}"
  register: __etcd_configured
