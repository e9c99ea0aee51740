---
# SPDX-License-Identifier: Apache-2.0
__etcd_ca: "{{ cluster_tls_dir }}/ca.crt"
__etcd_pem: "{{ cluster_tls_dir }}/etcd.pem"
__etcd_revoked: "{{ cluster_tls_dir }}/revoked.crl"

# Members demand a name of each other that no other certificate has. Only where members have an authority of their own: since then
# every member's certificate has that name. Certificates from elsewhere have the name that the operator chose, if any.
__etcd_authority_files: >-
  {{ ['ca.crt', 'clients-ca.crt'] | map('regex_replace', '^', tls_folder | default(cluster_secrets_dir ~ '/tls') ~ '/') }}
__etcd_authorities: >-
  {{ query('ansible.builtin.file', *query('ansible.builtin.fileglob', *__etcd_authority_files))
     | map('regex_findall', '(?s)BEGIN CERTIFICATE.*?END CERTIFICATE') }}
__etcd_peer_name: >-
  {{ etcd_peer_name if tls_provider | default('internal') == 'own'
     else 'etcd-peer' if __etcd_authorities | length == 2
     and __etcd_authorities | first | intersect(__etcd_authorities | last) | length == 0 else '' }}

# Addresses as URLs want them: IPv6 in brackets.
__etcd_url_hosts: >-
  {{ dict(cluster_groups.etcd | zip(cluster_groups.etcd | map('extract', cluster_addresses)
     | map('holdfast.persistence.uri_host'))) }}

# Where the others are asked about this host's member.
__etcd_other_endpoints: >-
  {{ cluster_etcd_urls | reject('equalto', cluster_address | holdfast.persistence.url(cluster_ports.etcd_client)) }}

# While members move to other addresses: where one of them may answer.
__etcd_any_endpoints: >-
  {{ (cluster_etcd_urls + (cluster_groups.etcd | map('extract', hostvars) | map(attribute='__renumber_former', default='') | select
     | map('holdfast.persistence.url', cluster_ports.etcd_client))) | unique }}
__etcd_detour_rules: /run/holdfast/etcd-detour.nft
__etcd_detour_unit: /run/systemd/system/holdfast-etcd-detour.service

__etcd_settings: /etc/default/etcd
__etcd_bootstrap: /etc/default/etcd-bootstrap
__etcd_join: /run/holdfast/etcd-join
__etcd_drop_in: /etc/systemd/system/etcd.service.d/holdfast.conf

# There once the member has served: without its data it joins anew, or not at all.
__etcd_mark: /var/lib/holdfast/etcd-member
__etcd_lost: >-
  The data in {{ etcd_data_dir }} are lost. Run site.yml --tags etcd: this host joins anew. Only where all members lost theirs: delete
  {{ __etcd_mark }} on all of them first.

# A request that needs the whole cluster to agree. The member's own certificate is enough: its name is not a user, and a
# refused permission is an answer that the cluster agreed on.
__etcd_health_check:
  - etcdctl
  - "--cacert={{ __etcd_ca }}"
  - "--cert={{ __etcd_pem }}"
  - "--key={{ __etcd_pem }}"
  - "--endpoints={{ cluster_etcd_urls | join(',') }}"
  - --command-timeout=5s
  - endpoint
  - health

# While Patroni's password rotates, Patroni logs in as a user that has the new one already: a password that changed under it would
# cost it its leader key. The user goes again when nobody logs in as it any more.
__etcd_rotating_next: "{{ query('ansible.builtin.fileglob', cluster_secrets_dir ~ '/etcd_patroni.next') }}"
__etcd_rotating_users: >-
  {{ etcd_users | selectattr('name', 'equalto', 'patroni')
     | map('combine', {'name': 'patroni-rotating', 'password': query('ansible.builtin.file', *__etcd_rotating_next) | first})
     if __etcd_rotating_next | length > 0 else [] }}
__etcd_keep_rotating: >-
  {{ query('ansible.builtin.fileglob', cluster_secrets_dir ~ '/etcd_patroni.next', cluster_secrets_dir ~ '/etcd_patroni.previous') | length > 0 }}
# The password that root may still have.
__etcd_rotating_root: "{{ query('ansible.builtin.file', *query('ansible.builtin.fileglob', cluster_secrets_dir ~ '/etcd_root.previous')) }}"

# A rolling update: what is looked at, in which order (the leader last), and what has to be well before and after each step.
__etcd_programs:
  - name: etcd.service
    packages: "{{ cluster_platform.packages.etcd }}"
__etcd_update_order: >-
  {{ (ansible_play_hosts | reject('equalto', __etcd_now.cluster.leader | default('')) | list + [__etcd_now.cluster.leader | default('')])
     | select('in', ansible_play_hosts) | select('in', __etcd_with_reasons) | list }}
__etcd_with_reasons: >-
  {{ dict(ansible_play_hosts | zip(ansible_play_hosts | map('extract', hostvars) | map(attribute='__etcd_status.reasons')))
     | dict2items | selectattr('value') | map(attribute='key') | list }}
__etcd_unhealthy:
  - etcd_quorum
  - etcd_quorum_margin
  - etcd_member_down
  - etcd_members
  - etcd_learner
  - etcd_leader
  - etcd_alarm
  - etcd_lag
