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

from ..module_utils.files import mounts
from ..module_utils.refusal import Refusal
from ..modules._identify import DOCUMENTATION
from ..plugin_utils.arguments import documented
from ..plugin_utils.model import variables

# Hosts deployed with release 0.2 store the cluster name only in service configuration and in certificates from the internal CA.
READ_NAME = r"""(
  sed 's/^/cluster=/' /etc/holdfast/cluster-name && exit
  sed -nE 's/^scope: "(.*)"$/cluster=\1/p; s/^# HAProxy (.*): TCP to.*/cluster=\1/p; s/^tls-server-auth=pgbackrest-.*=/cluster=/p' \
    /etc/patroni/config.yml /etc/haproxy/haproxy.cfg /etc/pgbackrest.conf
  for file in {tls}/valkey.pem {tls}/etcd.pem; do
    openssl x509 -in "$file" -noout -issuer -subject -nameopt RFC2253 | paste -s | sed -n 's/.* persistence CA,.*,O=/cluster=/p'
  done
) 2>/dev/null; true"""
# The same check as mounts.missing, without the cost of starting Python.
READ_MOUNTS = rf"""sed -n 's/%%/%/g; s/^{mounts.ASSERTION}//p' {mounts.DROP_IN.format("*")} 2>/dev/null | sort -u |
  while read -r path; do findmnt --nocanonicalize --mountpoint "$path" >/dev/null || echo "unmounted=$path"; done"""
# A refused connection also shows that the host is up.
PROBE = "(said=$(LC_ALL=C timeout 5 bash -c {} 2>&1) || case $said in *refused*) ;; *) echo silent={};; esac) &"
# One port per group that the firewall opens to cluster hosts.
PORTS = {"postgresql": "postgresql", "balancer": "pgbouncer", "etcd": "etcd_client"}
# Seen with ansible-core 2.19.14 and sudo-rs 0.2.5 and 0.2.15.
SUDO_RS = (
    "If the host uses sudo-rs (the default on Ubuntu 26.04), use ansible-core 2.22 or later or enable passwordless sudo"
)


class ActionModule(ActionBase):
    """Runs shell commands on the host."""

    def run(self, tmp=None, task_vars=None):
        result = super().run(tmp, task_vars)
        _spec, options = self.validate_argument_spec(documented(DOCUMENTATION))
        host, own = task_vars["inventory_hostname"], variables.of_host(self._loader, task_vars)
        try:
            script = READ_NAME.format(tls=shlex.quote(str(own["cluster_tls_dir"])))
            output = self._shell_output(f"{script}; {READ_MOUNTS}")
            found = next(iter(values(output, "cluster")), "")
            if found and found != str(own["cluster_name"]):
                raise Refusal(
                    f"{host} belongs to the cluster '{found}', but cluster_name is '{own['cluster_name']}'",
                    "Correct the inventory. To reuse the host, first run remove_node.yml or destroy.yml against its current cluster",
                )
            if unmounted := ", ".join(values(output, "unmounted")):
                raise Refusal(f"{unmounted} on {host} is used for cluster data but is not mounted", mounts.REMEDY)
            # The other hosts' firewalls do not allow connections from a new host yet.
            if found and options["peers"] and (silent := self._silent(options["peers"], task_vars)):
                raise Refusal(
                    f"{host} cannot reach {', '.join(silent)} (excluded by --limit). If those hosts are running, remove --limit",
                    remedy(own, silent),
                )
        except AnsibleConnectionFailure as error:
            reason = " ".join(str(error).split()).rstrip(".")
            advice = SUDO_RS if "privilege escalation prompt" in reason else remedy(own, [host])
            return {
                **result,
                "failed": True,
                "msg": f"Nothing was changed. Cannot connect to {host}: {reason}. {advice}.",
            }
        except Refusal as error:
            raise AnsibleActionFail(f"Nothing was changed. {error}.") from None
        return {**result, "changed": False, "cluster": found}

    def _shell_output(self, script):
        done = self._low_level_execute_command(script)
        if done["rc"]:
            raise AnsibleConnectionFailure(done["stderr"] + done["stdout"])
        return done["stdout"]

    def _silent(self, peers, task_vars):
        cluster, probes = variables.of_inventory(self._loader, task_vars), []
        for peer in (cluster.hosts[name] for name in peers):
            ports = [peer.ports[port] for group, port in PORTS.items() if peer.runs(group)] + peer.valkey_ports
            ports += [peer.ports["pgbackrest"]] if peer.runs_pgbackrest else []
            if ports:
                probes.append(
                    PROBE.format(shlex.quote(f": </dev/tcp/{peer.address}/{ports[0]}"), shlex.quote(peer.name))
                )
        return sorted(values(self._shell_output(" ".join([*probes, "wait"])), "silent"))


def values(output, key):
    """Return the values of the KEY=VALUE lines in a script's output. A login can print other lines."""
    return re.findall(rf"^{key}=(.*\S)", output, re.MULTILINE)


def remedy(own, hosts):
    """Return instructions for continuing without the given hosts."""
    listed = ", ".join([*own["cluster_hosts_down"], *hosts])
    return (
        f"To continue without a host that is down, add -e '{{cluster_hosts_down: [{listed}]}}'; see docs/hosts_down.md"
    )
