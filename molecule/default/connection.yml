---
# SPDX-License-Identifier: Apache-2.0
# Writes the environment variables that local psql and valkey-cli clients need to connect to the lab through the virtual IP.
# The lab's secrets are exported unencrypted, which is only appropriate for a disposable cluster.
- name: Write the connection settings
  hosts: localhost
  gather_facts: false
  vars:
    ansible_connection: local
    ansible_python_interpreter: "{{ ansible_playbook_python }}"
    ansible_become: false
    lab_user: "{{ cluster_plan.patroni.declared_passwords | first }}"
    lab_valkey_user: "{{ cluster_plan.valkey.declared_passwords | first }}"
    lab_client: "{{ lab_dir }}/exported/tls/clients/{{ cluster_plan.tls.clients | first }}"
    lab_ca: "{{ lab_dir }}/exported/tls/ca.crt"
  tasks:
    - name: Resolve the inventory
      ansible.builtin.import_role:
        name: holdfast.persistence.cluster
        tasks_from: resolve.yml

    - name: Export the secrets
      ansible.builtin.shell: diff --recursive --brief --exclude='.*' "$STORE" "$COPY" 2>&1 || { rm -rf "$COPY" && cp --archive "$STORE" "$COPY"; }
      environment:
        STORE: "{{ cluster_plan.tls.dir | dirname }}"
        COPY: "{{ lab_dir }}/exported"
      register: lab_exported
      changed_when: lab_exported.stdout | length > 0

    - name: Write the connection variables
      ansible.builtin.template:
        src: connection.env.j2
        dest: "{{ lab_dir }}/connection.env"
        mode: "0600"
      diff: false
