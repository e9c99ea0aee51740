---
# SPDX-License-Identifier: Apache-2.0
- name: Configure pgBackRest and start the TLS server
  holdfast.persistence._service:
    files:
      - {path: /etc/pgbackrest.conf, template: pgbackrest.conf.j2, group: postgres, mode: "0640", sensitive: true}
      - {path: /etc/systemd/system/pgbackrest-server.service, template: pgbackrest-server.service.j2}
      - {path: /etc/systemd/system/pgbackrest-server.service.d/sandbox.conf, template: pgbackrest-server.sandbox.conf.j2}
      - {path: /etc/logrotate.d/pgbackrest, src: logrotate.conf}
      - {path: /var/log/pgbackrest, owner: postgres, mode: "0750"}
      - {path: "{{ cluster_plan.pgbackrest.spool_dir }}", owner: postgres, mode: "0750"}
      - "{{ cluster_plan.pgbackrest.directories }}"
      - {path: /etc/pgbackrest-sftp, group: postgres, mode: "0750", only_if: "{{ cluster_plan.pgbackrest.sftp_files | length > 0 }}"}
      - "{{ lookup('holdfast.persistence._secret_value', cluster_plan.pgbackrest.sftp_files) }}"
    programs: "{{ cluster_plan.pgbackrest.programs }}"
    units:
      - {name: logrotate.timer, enabled: true}
      - name: pgbackrest-server.service
        enabled: true
        restart_on: [/etc/systemd/system/pgbackrest-server.service]
        # SIGHUP rereads certificates and repositories. A restart would abort a running backup.
        reload_on: [/etc/pgbackrest.conf, "{{ cluster_plan.tls_dir }}/pgbackrest.pem", "{{ cluster_plan.ca_cert }}"]
  when: cluster_plan.archiving
