# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps that upgrade a host to the next Debian release. No I/O."""

from __future__ import annotations

from collections.abc import Sequence

from ..framework import StepHost, Task, Tasks, step
from ..rolling_steps import BOOT_TIME_COMMAND, build_systemd_task
from ..shared_steps import build_pool_pause_task

# Exists while a host is out of service.
MARKER = "/etc/holdfast/upgrading"


def _list_units_in_stop_order(host: StepHost) -> Sequence[str]:
    # The agents can start or stop Patroni, so they are stopped first.
    return sorted(host.plan["units"], key=lambda unit: (not unit.startswith("patroni-"), unit != "patroni.service"))


@step("Check disk space, running operations and package sources")
def inspect_host(host: StepHost) -> Tasks:
    """Return the `os`, the `filesystems`, the `addresses`, the running `work`, and the `foreign` package sources."""
    yield Task("_host_probe", {"paths": ["/usr"]})
    yield Task("_status", {"query": "host"})
    # With the same release twice, the module only inspects the sources.
    yield Task("_apt_release", {"former": host.plan["release"], "release": host.plan["release"]})


@step("Hold the pgBackRest package")
def hold_pgbackrest(_host: StepHost) -> Tasks:
    """pgBackRest requires matching versions on all hosts, so it is held until every host is upgraded."""
    yield Task("ansible.builtin.dpkg_selections", {"name": "pgbackrest", "selection": "hold"})


@step("Point the package sources to the next release")
def switch_package_sources(host: StepHost) -> Tasks:
    """No package changes yet."""
    yield Task("_apt_release", {"former": host.plan["release"], "release": host.options["upgrade_to"]})


@step("Download the packages before stopping services")
def download_packages(_host: StepHost) -> Tasks:
    """This shortens the time for which the host is out of service."""
    yield Task("ansible.builtin.apt", {"update_cache": True, "lock_timeout": 300})
    argv = ["apt-get", "--yes", "--option", "DPkg::Lock::Timeout=300", "--download-only", "full-upgrade"]
    yield Task("ansible.builtin.command", {"argv": argv}, describe_failure=lambda result: result.get("stderr", ""))


@step("Revert the package sources", defers_errors=True)
def revert_package_sources(host: StepHost) -> Tasks:
    """The host keeps its current release."""
    yield Task("_apt_release", {"former": host.options["upgrade_to"], "release": host.plan["release"]})


@step("Drain the host and stop the cluster services")
def stop_services(host: StepHost, is_resuming: bool) -> Tasks:
    """From here on, the next run upgrades this host first."""
    is_balancer = host.name in host.plan["groups"]["balancer"]
    yield Task("_suppress_alerts", {"services": ["*"]})
    if is_balancer and not is_resuming:
        # Active transactions finish, and clients are queued until another balancer takes over the virtual IP.
        yield build_pool_pause_task(host)
    yield Task("_service", {"files": [{"path": MARKER, "lines": [host.options["upgrade_to"]]}]})
    if is_balancer:
        # A single command minimizes the window in which this host has the virtual IP but refuses connections.
        script = "systemctl stop pgbouncer.service; systemctl stop keepalived.service"
        argv = ["systemd-run", "--quiet", "--wait", "--collect", "/bin/sh", "-c", script]
        yield Task("ansible.builtin.command", {"argv": argv})
    yield from (build_systemd_task(unit, "stopped") for unit in _list_units_in_stop_order(host))


@step("Reboot the host")
def reboot_host(host: StepHost) -> Tasks:
    """Start the new kernel."""
    arguments = {
        "reboot_timeout": host.options["upgrade_reboot_timeout"],
        "boot_time_command": BOOT_TIME_COMMAND,
        "msg": "Rebooting to complete the OS upgrade",
    }
    yield Task("ansible.builtin.reboot", arguments)


@step("Start the cluster services")
def start_services(host: StepHost) -> Tasks:
    """After a reboot, they are already starting."""
    yield from (build_systemd_task(unit, "started") for unit in reversed(_list_units_in_stop_order(host)))


@step("Stop suppressing the alerts and remove the upgrade marker")
def finish_host_upgrade(_host: StepHost) -> Tasks:
    """The host is healthy again."""
    yield Task("_suppress_alerts", {"services": ["*"], "state": "ended"})
    yield Task("ansible.builtin.file", {"path": MARKER, "state": "absent"})


@step("Rebuild the indexes whose collation has changed")
def rebuild_collated_indexes(host: StepHost) -> Tasks:
    """The primary now uses the new release's collation libraries."""
    yield Task("_postgresql_collations", {"login_port": host.plan["ports"]["postgresql"]})
