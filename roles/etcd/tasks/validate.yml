---
# SPDX-License-Identifier: Apache-2.0
# The others would shut this member out as soon as they demand the name.
- name: validate | Refuse a name for peers that the member's certificate lacks
  when: cluster_plan.tls.provider == 'own' and cluster_plan.etcd.peer_name | length > 0
  any_errors_fatal: true
  block:
    - name: validate | Look for the name in the certificate
      ansible.builtin.command:
        argv: [openssl, x509, -noout, -in, "{{ cluster_plan.etcd.certificate }}", -checkhost, "{{ cluster_plan.etcd.peer_name }}"]
      register: __etcd_named
      changed_when: false
      # The exit status for a missing name differs between versions of OpenSSL.
      failed_when: "'match certificate' not in __etcd_named.stdout"

    - name: validate | Refuse a certificate without the name
      ansible.builtin.assert:
        that: "'does match certificate' in __etcd_named.stdout"
        fail_msg: >-
          {{ inventory_hostname }}: {{ cluster_plan.etcd.certificate }} lacks the name {{ cluster_plan.etcd.peer_name }} (etcd_peer_name),
          which every member needs;
          put certificates with that DNS name into tls_folder and run site.yml, or leave etcd_peer_name empty.
        quiet: true

# etcd would refuse every connection with the name of a file that is missing.
- name: validate | Refuse tls_revoked until the tag tls has brought the list
  ansible.builtin.slurp:
    src: "{{ cluster_plan.tls_dir }}/revoked.crl"
  when: cluster_plan.tls.revoked | length > 0
