---
# SPDX-License-Identifier: Apache-2.0
__etcd_settings: /etc/default/etcd
__etcd_bootstrap: /etc/default/etcd-bootstrap
__etcd_join: /run/holdfast/etcd-join
__etcd_drop_in: /etc/systemd/system/etcd.service.d/holdfast.conf
# Created once the member has been in service. If it later loses its data, it must rejoin instead of bootstrapping.
__etcd_data_marker: /var/lib/holdfast/etcd-member
__etcd_redirect_rules: /run/holdfast/etcd-detour.nft
__etcd_redirect_unit: /run/systemd/system/holdfast-etcd-detour.service
