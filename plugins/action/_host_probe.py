# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Action plugin that runs _host_probe and estimates the host's clock offset from the controller."""

from __future__ import annotations

import contextlib
import ipaddress
import time

from ..module_utils.errors import OperationError
from ..plugin_utils import package_source
from ..plugin_utils.model import boot, inventory, monitoring, operating_system
from ..plugin_utils.model.cluster import ClusterHost
from ..plugin_utils.model.services import DATA_PATHS
from ..plugin_utils.model.variables import PROBE
from ..plugin_utils.preflight import clock
from ..plugin_utils.remote_action import RemoteAction


class ActionModule(RemoteAction):
    """Runs the module, then reads the clock again over the established connection to narrow the offset bounds."""

    def run(self, tmp=None, task_vars=None):
        """Run the module and add `clock`, which is None if the controller's clock was adjusted during the measurement."""
        result = super().run(tmp, task_vars)
        arguments = {**self._derive_probe_options(task_vars), **self._task.args}
        before = time.time()
        result.update(self._probe_host(arguments, task_vars))
        after = time.time()
        if result.get("failed") or "time" not in result:
            return result
        readings = result["time"]
        known = [
            *_compute_clock_offset_bounds(before, after, readings["wall"], readings["elapsed"]),
            *self._measure_clock_offset_with_date(),
        ]
        low, high = clock.intersect_offset_bounds(known) if known else (None, None)
        result["clock"] = {"low": low, "high": high} if known else None
        # The required packages depend on the release, which only the first execution reveals.
        host = inventory.load_host(self._loader, {**task_vars, PROBE: result})
        if wanted := build_package_query(host, arguments.get("check_packages")):
            result.update(self._probe_host({"wanted": wanted}, task_vars))
        return result

    def _probe_host(self, arguments, task_vars):
        return self._execute_module("holdfast.persistence._host_probe", arguments, task_vars=task_vars)

    def _derive_probe_options(self, task_vars):
        """Derive module options from the inventory. The preflight checks report variables that are unusable."""
        host, options = inventory.load_host(self._loader, task_vars), {"paths": list(DATA_PATHS.values())}
        settings, is_overridden = host.settings, host.settings.variables.is_overridden
        builders = {
            "tls_dir": lambda: settings.cluster_tls_dir,
            "initdb": lambda: settings.patroni_initdb,
            "watchdog_device": lambda: settings.patroni_watchdog_device,
            "postgresql_data_dirs": lambda: [settings.patroni_data_dir] if is_overridden("patroni_data_dir") else [],
            "etcd_data_dirs": lambda: [settings.etcd_data_dir] if is_overridden("etcd_data_dir") else [],
            "paths": lambda: boot.list_paths_to_probe(host),
        }
        if host.is_in_group("monitoring"):
            builders["targets"] = lambda: self._list_scrape_targets(task_vars)
        if self._task.args.get("check_addresses"):
            builders["claims"] = lambda: self._build_conflict_check_options(host, task_vars)
        for option, build in builders.items():
            with contextlib.suppress(OperationError, LookupError, ValueError):
                options[option] = build()
        return options

    def _build_conflict_check_options(self, host: ClusterHost, task_vars):
        """Return the `claims` option. Raises ValueError for an invalid address."""
        settings, groups = host.settings, host.inventory_groups
        others = (name for name in groups.get("balancer", ()) if name != host.name)
        peers = (inventory.load_inventory_host(self._loader, task_vars["hostvars"], name, groups) for name in others)
        vip = (
            str(ipaddress.ip_address(settings.cluster_vip))
            if host.is_in_group("balancer") and settings.cluster_vip
            else ""
        )
        return {
            "address": str(ipaddress.ip_address(host.address)),
            "vip": vip,
            "interface": settings.cluster_vip_interface,
            "peers": [str(ipaddress.ip_address(peer.address)) for peer in peers],
            "port": host.ports["pgbouncer"] if vip and settings.haproxy_vip_command else 0,
        }

    def _list_scrape_targets(self, task_vars):
        cluster = inventory.load_cluster(self._loader, task_vars)
        jobs = monitoring.build_scrape_targets(cluster, cluster.hosts[task_vars["inventory_hostname"]])
        listed = (target for job, targets in jobs.items() if job != "valkey" for target in targets)
        return [{key: target[key] for key in ("host", "address", "port")} for target in listed]

    def _measure_clock_offset_with_date(self):
        """Return offset bounds measured with `date`, or an empty list if it does not support nanoseconds."""
        before = time.time()
        answer = self._low_level_execute_command("date +%s.%N", sudoable=False)
        after = time.time()
        try:
            first = float(answer["stdout"])
        except ValueError:
            return []
        return _compute_clock_offset_bounds(before, after, first)


def build_package_query(host: ClusterHost, validate=True):
    """Return the `wanted` option for a host. It is empty if apt is not needed or the host will fail the preflight checks."""
    # apt cannot plan an installation until the role `host` has finished an interrupted one.
    if not (host.facts and host.is_platform_known) or host.facts.dpkg_interrupted:
        return {}
    try:
        content = package_source.render_package_source(host.settings.host_package_source, host.facts.release)
        needs_candidates = (
            content or host.platform.release.get("untested")
        ) and operating_system.has_unknown_package_versions(host)
        if not validate and not needs_candidates:
            return {}
        missing, source = operating_system.list_missing_packages(host), operating_system.select_valkey_apt_source(host)
    except OperationError:
        return {}
    if not missing and not needs_candidates and content == host.facts.package_source:
        return {}
    return {
        "packages": missing,
        "source": content,
        "release": host.facts.release,
        "suite": source.get("suite", ""),
        "suite_packages": source.get("packages", []),
    }


def _compute_clock_offset_bounds(before, after, first, elapsed=0.0):
    """Return a list with one pair of offset bounds, or an empty list if the controller's clock moved backward."""
    try:
        return [clock.compute_offset_bounds(before, after, first, elapsed)]
    except ValueError:
        return []
