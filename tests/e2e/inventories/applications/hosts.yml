---
# SPDX-License-Identifier: Apache-2.0
# One application for each language, and the hosts of an actor system. Used together with inventories/lab.
all:
  vars:
    applications:
      - {name: orders, language: dotnet, databases: [ordersdb], valkey: true}
      - {name: bills, language: java, databases: [billsdb]}
      - {name: mails, language: node, databases: [mailsdb], valkey: true}
      - {name: reports, language: python, databases: [reportsdb], valkey: true}
    patroni_event_stores:
      - {name: orders, database: ordersdb, daemons: 2}
    patroni_akka:
      - {name: orders, database: ordersdb}
  children:
    application:
      hosts:
        # The test runs the actor system on loopback addresses.
        app1: {cluster_address: 127.0.0.11}
        app2: {cluster_address: 127.0.0.12}
        app3: {cluster_address: 127.0.0.13}
