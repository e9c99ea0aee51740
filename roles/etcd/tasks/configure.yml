---
# SPDX-License-Identifier: Apache-2.0
# The others would shut this member out as soon as they demand the name.
- name: configure | Refuse a name for peers that the member's certificate lacks
  when: tls_provider | default('internal') == 'own' and etcd_peer_name | length > 0 and not ansible_check_mode
  any_errors_fatal: true
  block:
    - name: configure | Look for the name in the certificate
      ansible.builtin.command:
        argv: [openssl, x509, -noout, -in, "{{ __etcd_pem }}", -checkhost, "{{ etcd_peer_name }}"]
      register: __etcd_named
      changed_when: false
      # The exit status for a missing name differs between versions of OpenSSL.
      failed_when: "'match certificate' not in __etcd_named.stdout"

    - name: configure | Refuse a certificate without the name
      ansible.builtin.assert:
        that: "'does match certificate' in __etcd_named.stdout"
        fail_msg: >-
          {{ inventory_hostname }}: {{ __etcd_pem }} lacks the name {{ etcd_peer_name }} (etcd_peer_name), which every member needs;
          put certificates with that DNS name into tls_folder and run site.yml, or leave etcd_peer_name empty.
        quiet: true

# etcd would refuse every connection with the name of a file that is missing.
- name: configure | Refuse tls_revoked until the tag tls has brought the list
  ansible.builtin.slurp:
    src: "{{ __etcd_revoked }}"
  when: tls_revoked | default([]) | length > 0 and not ansible_check_mode

- name: configure | Write the member's files
  holdfast.persistence.files:
    files:
      - path: "{{ __etcd_settings }}"
        content: "{{ lookup('ansible.builtin.template', 'etcd.env.j2') }}"
      # Apart from the settings: only a member without data reads this, so a new member restarts none of the others.
      - path: "{{ __etcd_bootstrap }}"
        content: "{{ lookup('ansible.builtin.template', 'bootstrap.env.j2') }}"
      - path: "{{ __etcd_drop_in }}"
        content: "{{ lookup('ansible.builtin.template', 'drop-in.conf.j2') }}"
      - path: "{{ etcd_data_dir }}"
        owner: etcd
        mode: "0700"
  register: __etcd_files
