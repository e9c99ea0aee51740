---
# SPDX-License-Identifier: Apache-2.0
- name: renumber | Write the configuration
  ansible.builtin.import_tasks: main.yml

# A reload leaves the server listening at the old address.
- name: renumber | Restart the pgBackRest server with the new IP address
  ansible.builtin.systemd_service:
    name: pgbackrest-server.service
    state: restarted
  when:
    - cluster_plan.archiving
    - inventory_hostname in cluster_plan.former_addresses
