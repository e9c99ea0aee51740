---
# SPDX-License-Identifier: Apache-2.0
# What a stranger has beside the lab's hosts: a firewall, and a host that will be taken out. Used beside inventories/lab.
all:
  vars:
    # As the inventories that come with the collection have it.
    ansible_pipelining: true
    host_firewall: true
    # This machine, which connects to the balancers and to PostgreSQL directly.
    host_firewall_clients: ["{{ lab_network }}.1/32"]
    patroni_application_networks: ["{{ lab_network }}.1/32"]
  children:
    postgresql:
      hosts:
        node4:
    valkey:
      hosts:
        node4:
