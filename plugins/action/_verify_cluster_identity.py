# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that checks that a host is reachable, belongs to this cluster, and has its data mounted."""

from __future__ import annotations

import re
import shlex

from ansible.errors import AnsibleActionFail, AnsibleConnectionFailure
from ansible.plugins.action import ActionBase

from ..module_utils.errors import OperationError
from ..module_utils.host.files import mounts
from ..modules._verify_cluster_identity import DOCUMENTATION
from ..plugin_utils.ansible_adapter import preload
from ..plugin_utils.arguments import parse_argument_spec
from ..plugin_utils.model import inventory, services
from ..plugin_utils.outdated import SINGLE_CA_STEP, OldReleaseError, has_client_ca
from ..plugin_utils.secrets import store

READ_NAME = "sed 's/^/cluster=/' /etc/holdfast/cluster-name 2>/dev/null"
# Release 0.3 added cluster-name and tuning.json. On a host with the peers file of release 0.4, a missing file is only drift.
# The pg_hba.conf rule and the shared code directory remain until an upgrade from 0.1 is complete.
READ_OUTDATED = """(
  if [ -d /etc/holdfast ] && [ ! -e /etc/holdfast/peers ]; then
    for service in etcd postgresql haproxy valkey backup; do
      [ -e {tls}/$service.pem ] && [ ! -e /etc/holdfast/cluster-name ] && echo outdated=host
    done
    grep -q holdfast /etc/patroni/config.yml && [ ! -e /etc/holdfast/tuning.json ] && echo outdated=host
  fi
  grep -qF 'replication replicator 127.0.0.1/32 scram-sha-256 clientcert=verify-ca' /etc/patroni/config.yml && echo outdated=host
  [ -d /usr/local/lib/holdfast/ansible_collections ] && echo outdated=host
  cmp -s {tls}/ca.crt {tls}/both-ca.crt && echo outdated=ca
) 2>/dev/null"""
# The same check as mounts.find_missing_mounts, without the cost of starting Python.
READ_MOUNTS = rf"""sed -n 's/%%/%/g; s/^{mounts.ASSERTION}//p' {mounts.DROP_IN.format("*")} 2>/dev/null | sort -u |
  while read -r path; do findmnt --nocanonicalize --mountpoint "$path" >/dev/null || echo "unmounted=$path"; done"""
READ_VIP = r"sed -nE 's|^ +([^ ]+)/.* dev .VIP_INTERFACE$|vip=\1|p' /etc/keepalived/keepalived.conf 2>/dev/null"
# A refused connection also shows that the host is up.
PROBE = "(said=$(LC_ALL=C timeout 5 bash -c {} 2>&1) || case $said in *refused*) ;; *) echo silent={};; esac) &"
# Each line has the address and port of another host, as of the last site.yml.
PEERS = "/etc/holdfast/peers"
PROBE_OPEN = "(timeout 5 bash -c {} 2>/dev/null && echo open={}) &"
# The units whose configuration or data is deleted when a host leaves a group.
UNITS = {
    "postgresql": ["patroni.service", "postgresql@*.service"],
    "etcd": ["etcd.service"],
    "balancer": ["haproxy.service", "keepalived.service", "pgbouncer.service"],
    "valkey": ["valkey-server@*.service"],
    "monitoring": ["prometheus.service"],
}
# Seen with ansible-core 2.19.14 and sudo-rs 0.2.5 and 0.2.15.
SUDO_RS = (
    "If the host uses sudo-rs (the default on Ubuntu 26.04), use ansible-core 2.22 or later or enable passwordless sudo"
)


class ActionModule(ActionBase):
    """Runs shell commands on the host."""

    def run(self, tmp=None, task_vars=None):
        result = super().run(tmp, task_vars)
        _spec, options = self.validate_argument_spec(parse_argument_spec(DOCUMENTATION))
        preload.request_plugin_preload(self)
        host, settings = task_vars["inventory_hostname"], inventory.load_host(self._loader, task_vars).settings
        try:
            script = f"{READ_NAME}; {READ_OUTDATED.format(tls=shlex.quote(settings.cluster_tls_dir))}"
            output = self._run_script(f"{script}; sed 's/^/peer=/' {PEERS} 2>/dev/null; {READ_VIP}; {READ_MOUNTS}")
            found = next(iter(parse_key_value_lines(output, "cluster")), "")
            if found and found != settings.cluster_name:
                raise OperationError(
                    f"{host} belongs to the cluster '{found}', but cluster_name is '{settings.cluster_name}'",
                    "Correct the inventory. To reuse the host, first run remove_node.yml or destroy.yml against its current cluster",
                )
            require_supported_release(host, settings, parse_key_value_lines(output, "outdated"))
            if "same_peers" in options["checks"]:
                self._require_same_cluster(parse_key_value_lines(output, "peer"), task_vars)
            if not found and "unused" in options["checks"]:
                self._require_unused_host(task_vars)
            if found and "deployed_vip" in options["checks"] and "balancer" in task_vars["group_names"]:
                require_unchanged_vip(host, settings, parse_key_value_lines(output, "vip"))
            if unmounted := ", ".join(parse_key_value_lines(output, "unmounted")):
                raise OperationError(
                    f"{unmounted} on {host} is used for cluster data but is not mounted", mounts.REMEDY
                )
            # The other hosts' firewalls do not allow connections from a new host yet.
            if (
                found
                and options["peers"]
                and (unreachable := self._find_unreachable_peers(options["peers"], task_vars))
            ):
                raise OperationError(
                    f"{host} cannot reach {', '.join(unreachable)} (excluded by --limit). If those hosts are running, remove --limit",
                    format_hosts_down_remedy(settings, unreachable),
                )
        except AnsibleConnectionFailure as error:
            reason = " ".join(str(error).split()).rstrip(".")
            advice = SUDO_RS if "privilege escalation prompt" in reason else format_hosts_down_remedy(settings, [host])
            return {
                **result,
                "failed": True,
                "msg": f"Nothing was changed. Cannot connect to {host}: {reason}. {advice}.",
            }
        except OperationError as error:
            raise AnsibleActionFail(f"Nothing was changed. {error}.") from None
        return {**result, "changed": False, "cluster": found}

    def _run_script(self, script):
        done = self._low_level_execute_command(script)
        if done["rc"]:
            raise AnsibleConnectionFailure(done["stderr"] + done["stdout"])
        return done["stdout"]

    def _require_same_cluster(self, recorded, task_vars):
        """Raise OperationError if most of the host's recorded peers are missing from the inventory and one of those is running.

        A copied inventory can have the same name and secrets. Hosts that were lost or removed no longer accept connections.
        """
        try:
            listed = {
                inventory.load_inventory_host(self._loader, task_vars["hostvars"], name, task_vars["groups"]).address
                for name in (task_vars["groups"]["all"] if recorded else ())
            }
        except OperationError:
            # Preflight, or resolving the inventory, reports this next.
            return
        peers = dict(line.partition(" ")[::2] for line in recorded)
        missing = {address: port for address, port in peers.items() if address not in listed}
        if 2 * len(missing) <= len(peers):
            return
        probes = (
            PROBE_OPEN.format(shlex.quote(f": <{shlex.quote(f'/dev/tcp/{address}/{port}')}"), shlex.quote(address))
            for address, port in missing.items()
        )
        if running := ", ".join(sorted(parse_key_value_lines(self._run_script(" ".join([*probes, "wait"])), "open"))):
            raise OperationError(
                f"{task_vars['inventory_hostname']} belongs to a cluster of the same name that is running on {running},"
                " which this inventory does not list",
                "Correct the host's address if the inventory is a copy, or run renumber.yml if the addresses have changed."
                f" If the host has left that cluster, delete {PEERS} on it",
            )

    def _require_unused_host(self, task_vars):
        """Raise OperationError if the host runs a service that would be deleted. Only for hosts that were never configured."""
        units = [unit for group in task_vars["group_names"] for unit in UNITS.get(group, ())]
        script = (
            f"systemctl list-units --state=running --plain --no-legend {shlex.join(units)} | sed 's/ .*//; s/^/unit=/'"
        )
        if units and (running := ", ".join(parse_key_value_lines(self._run_script(script), "unit"))):
            raise OperationError(
                f"{task_vars['inventory_hostname']} runs {running}, but this collection has not configured that host",
                "Remove the host from the inventory. To delete these services and their data anyway, stop them first",
            )

    def _find_unreachable_peers(self, peers, task_vars):
        cluster, probes = inventory.load_cluster(self._loader, task_vars), []
        for peer in (cluster.hosts[name] for name in peers):
            if port := services.find_reachability_port(peer):
                probes.append(PROBE.format(shlex.quote(f": </dev/tcp/{peer.address}/{port}"), shlex.quote(peer.name)))
        return sorted(parse_key_value_lines(self._run_script(" ".join([*probes, "wait"])), "silent"))


def require_supported_release(host, settings, outdated):
    """Raise OldReleaseError if the host needs an upgrade by release 0.3. `outdated` is the output of READ_OUTDATED."""
    if "host" in outdated:
        raise OldReleaseError(f"{host} still has the configuration of release 0.1 or 0.2", "run site.yml on all hosts")
    # An external CA may issue all certificates. If the controller has a client CA, the host only has to receive it.
    if (
        "ca" in outdated
        and settings.tls_provider == "internal"
        and not has_client_ca(str(store.locate(settings.tls_dir)))
    ):
        raise OldReleaseError(f"{host} uses a single CA for members and clients", SINGLE_CA_STEP)


def require_unchanged_vip(host, settings, deployed):
    """Raise OperationError if a load balancer that stays in the cluster would be given a new virtual IP."""
    if (vip := settings.cluster_vip) and vip not in deployed and host != settings.host_being_removed:
        raise OperationError(
            f"cluster_vip is {vip}, but {host} is configured with {', '.join(deployed) or 'no virtual IP'}",
            "Run site.yml first, which checks that the address is free, or revert cluster_vip",
        )


def parse_key_value_lines(output, key):
    """Return the values of the KEY=VALUE lines in a script's output. A login can print other lines."""
    return re.findall(rf"^{key}=(.*\S)", output, re.MULTILINE)


def format_hosts_down_remedy(settings, hosts):
    """Return instructions for continuing without the given hosts."""
    listed = ", ".join([*settings.cluster_hosts_down, *hosts])
    return (
        f"To continue without a host that is down, add -e '{{cluster_hosts_down: [{listed}]}}'; see docs/hosts_down.md"
    )
