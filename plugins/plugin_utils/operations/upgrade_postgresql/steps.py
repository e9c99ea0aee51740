# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of a PostgreSQL major upgrade. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ....module_utils.patroni.config import UPGRADE_SLOTS
from ....module_utils.postgresql.client import SOCKET_DIR
from ...model.secrets import build_variable_ref
from ..framework import Step, StepHost, Task, Tasks, Values, step
from ..shared_steps import START_PATRONI, SUPPRESS_PRIMARY_ALERTS, build_pool_state_task, wait_for_member
from .state import ObservedUpgrade

UPGRADE_MODULE, COPY_MODULE = "_postgresql_upgrade", "_postgresql_upgrade_copy"
# Set on the replicas by read_catalogs.yml.
CATALOGS = build_variable_ref("__upgrade_catalogs")


def include_upgrade_tasks(name: str, hosts: Sequence[str], stem: str, **variables: Any) -> Step:
    """Return the step that includes one of the playbook's task files."""
    return Step(name, hosts, task_file=f"_upgrade_postgresql/tasks/{stem}.yml", variables=variables)


def stage_new_patroni_config(upgrade: ObservedUpgrade) -> Step:
    """Return the step that writes the configuration that Patroni will use once the old version has stopped."""
    name = "Stage the Patroni configuration for the new version"
    return include_upgrade_tasks(
        name, upgrade.members, "write_patroni_config", version=upgrade.new_version, file="config.yml"
    )


def run_upgrade_module(
    name: str,
    hosts: Sequence[str],
    upgrade: ObservedUpgrade,
    action: str,
    module: str = UPGRADE_MODULE,
    **arguments: Any,
) -> Step:
    """Return the step in which all hosts run the same step of an upgrade module. Each returns its `state`."""
    return Step(name, hosts, lambda host: [_build_upgrade_task(host, upgrade, action, module, **arguments)])


def _build_upgrade_task(
    host: StepHost, upgrade: ObservedUpgrade, action: str, module: str = UPGRADE_MODULE, **arguments: Any
) -> Task:
    ports, patroni = host.plan["ports"], host.plan["patroni"]
    replica = "streaming" if patroni["synchronous_mode"] == "asynchronous" else "synchronous"
    common = {
        **upgrade.installations[host.name],
        **({"target_port": ports["postgresql_copy"]} if module == COPY_MODULE else {}),
        "step": action,
        "wal_dir": patroni["wal_path"],
        "port": ports["postgresql"],
        "accept": upgrade.options["upgrade_accept"],
        "stall_timeout": host.options["upgrade_timeout"],
        "lead": host.name == upgrade.primary,
        "replica": replica if upgrade.is_replica_required else "none",
    }
    return Task(module, common | arguments)


def _build_patroni_task(host: StepHost, module: str, **arguments: Any) -> Task:
    return Task(module, {**host.plan["patroni"]["connection"], **arguments})


def inspect_progress(name: str, hosts: Sequence[str], *, defers_errors: bool = False) -> Step:
    """Return the step that reads each member's record as `state`."""
    return Step(name, hosts, lambda _host: [Task(UPGRADE_MODULE, {"step": "inspect"})], defers_errors)


def change_pool_state(name: str, hosts: Sequence[str], state: str, **arguments: Any) -> Step:
    """Return the step that runs pgbouncer_pool."""
    return Step(name, hosts, lambda host: [build_pool_state_task(host, state, **arguments)])


@step("Read the last rehearsal result")
def inspect_rehearsal(_host: StepHost, installation: Values) -> Tasks:
    """Return the `problem`, unless a recent rehearsal has succeeded."""
    arguments = {"version": installation["version"], "bin_dir": installation["bin_dir"]}
    yield Task("_postgresql_upgrade_rehearsal", arguments, is_dry_run=True)


@step("Restore the latest backup and run a test upgrade")
def rehearse_upgrade(host: StepHost, installation: Values) -> Tasks:
    """Return the `backup`, the `seconds` of each part, and the number of rebuilt `indexes`."""
    arguments = {"version": installation["version"], "bin_dir": installation["bin_dir"]}
    arguments |= {"probes": host.options["upgrade_probes"], "stall_timeout": host.options["upgrade_timeout"]}
    yield Task("_postgresql_upgrade_rehearsal", arguments)


@step("Check that the pools can be paused")
def preview_pool_pause(host: StepHost) -> Tasks:
    """Return the `errors`."""
    options = build_pool_state_task(host, "paused").arguments
    yield Task("_query_members", {"module": "holdfast.persistence.pgbouncer_pool", "options": options}, is_dry_run=True)


@step("Set wal_level to logical and prevent Patroni from dropping the replication slots")
def enable_logical_replication(host: StepHost) -> Tasks:
    """Patroni drops unmanaged slots. The module preserves these settings until the cutover or until the copy is discarded."""
    slots = [*host.plan["patroni"]["dynamic"].get("ignore_slots", ()), UPGRADE_SLOTS]
    config = {"ignore_slots": slots, "postgresql": {"parameters": {"wal_level": "logical"}}}
    yield _build_patroni_task(host, "patroni_config", config=config)


@step("Wait for Patroni to report a pending restart on the primary")
def wait_for_pending_restart(host: StepHost, primary: str) -> Tasks:
    """Return the result of patroni_cluster_info."""
    arguments = host.plan["patroni"]["connection"]
    yield Task("patroni_cluster_info", arguments, lambda result: primary in result.get("pending_restart", ()), 30)


@step("Create standbys for the new cluster on the other hosts")
def create_standbys(host: StepHost, upgrade: ObservedUpgrade, plan: Values, system: str) -> Tasks:
    """An existing standby is kept if it streams from the cluster with this system identifier."""
    source = {"host": host.plan["addresses"][upgrade.primary], "system": system}
    ports = {"target_port": host.plan["ports"]["postgresql_copy"], "port": host.plan["ports"]["postgresql"]}
    yield _build_upgrade_task(host, upgrade, "make", COPY_MODULE, plan=plan, source=source | ports)


def run_with_reverse_address(
    name: str, hosts: Sequence[str], upgrade: ObservedUpgrade, action: str, **arguments: Any
) -> Step:
    """Return the step that tells the copy's module how the old version reaches the primary: through HAProxy, or else on this host."""

    def list_tasks(host: StepHost) -> Tasks:
        ports, pem = host.plan["ports"], f"{host.plan['tls_dir']}/postgresql.pem"
        address = {"host": SOCKET_DIR, "port": str(ports["postgresql"])}
        if balancers := host.plan["group_addresses"]["balancer"]:
            address = {
                "host": ",".join(balancers.values()),
                "port": str(ports["haproxy_read_write"]),
                "sslmode": "verify-ca",
            }
            address |= {"sslrootcert": f"{host.plan['tls_dir']}/ca.crt", "sslcert": pem, "sslkey": pem}
        yield _build_upgrade_task(host, upgrade, action, COPY_MODULE, reverse_address=address, **arguments)

    return Step(name, hosts, list_tasks)


def manage_reverse_slots(name: str, hosts: Sequence[str], slots: Sequence[Values], state: str) -> Step:
    """Return the step that copies the slots to the replicas, so that they survive a failover, or drops them everywhere."""
    return include_upgrade_tasks(name, hosts, "manage_slots", slots=[{**slot, "state": state} for slot in slots])


@step("Suppress the alerts for PostgreSQL until the playbook has finished")
def suppress_alerts(_host: StepHost) -> Tasks:
    """The members are about to stop."""
    yield SUPPRESS_PRIMARY_ALERTS


@step("Enable Patroni maintenance mode")
def pause_patroni(host: StepHost) -> Tasks:
    """Patroni then neither fails over nor restarts PostgreSQL."""
    yield _build_patroni_task(host, "patroni_member", state="paused")


@step("Disable Patroni maintenance mode")
def resume_patroni(host: StepHost) -> Tasks:
    """Only a rollback that does not restart the members needs this."""
    yield _build_patroni_task(host, "patroni_member", state="resumed")


@step("Set a fallback timer to resume the pools on each load balancer", defers_errors=True)
def start_pool_resume_timers(host: StepHost) -> Tasks:
    """The timer resumes the pools if the process that pauses them dies."""
    yield build_pool_state_task(host, "armed", arm=60, hold=host.options["upgrade_max_pause"])


@step("Resume pools paused by an earlier run")
def resume_earlier_pause(host: StepHost) -> Tasks:
    """An interrupted run may have left the pools paused."""
    yield build_pool_state_task(host, "resumed")


@step("Resume the pools", defers_errors=True)
def resume_pools(host: StepHost) -> Tasks:
    """Also discard the cached server parameters, because drivers rely on the version that is reported at login."""
    yield build_pool_state_task(host, "resumed", renew=True)


@step("Pause all pools and cut over")
def switch_to_copy(host: StepHost, upgrade: ObservedUpgrade) -> Tasks:
    """A single process on the primary pauses and resumes all pools. Return the `seconds`, and whether it has `opened` the cluster."""
    timeout = host.options["upgrade_pause_timeout"]
    arguments = {"wait_timeout": timeout + 60}
    if host.plan["groups"]["balancer"] and host.name == upgrade.primary:
        arguments["pools"] = {
            "hosts": host.plan["group_addresses"]["balancer"],
            "port": host.plan["ports"]["pgbouncer"],
            "password": host.plan["pgbouncer_console_password"],
            "pause_timeout": timeout,
        }
    yield _build_upgrade_task(host, upgrade, "switch", COPY_MODULE, **arguments)


@step("Initialize the new cluster and run checkpoints")
def initialize_new_cluster(host: StepHost, upgrade: ObservedUpgrade, plan: Values) -> Tasks:
    """Only the primary records the plan."""
    yield _build_upgrade_task(host, upgrade, "prepare", plan=plan if host.name == upgrade.primary else {})


@step("Run pg_upgrade on the primary and stop the replicas")
def run_pg_upgrade(host: StepHost, upgrade: ObservedUpgrade, position: str) -> Tasks:
    """Each replica waits for the primary's final WAL before stopping. The primary returns the `problem`, if any."""
    yield _build_upgrade_task(host, upgrade, "upgrade" if host.name == upgrade.primary else "stop", position=position)


@step("Create the replica data directories and rebuild collation-dependent indexes")
def link_replicas_and_reindex(host: StepHost, upgrade: ObservedUpgrade) -> Tasks:
    """A replica records that it is `late` if its files differ from those on the primary."""
    if host.name == upgrade.primary:
        yield _build_upgrade_task(host, upgrade, "sort", statistics_seconds=host.options["upgrade_statistics_seconds"])
    else:
        yield _build_upgrade_task(host, upgrade, "link", catalogs=CATALOGS)


@step("Start the first replica and allow client connections")
def start_replica_and_allow_clients(host: StepHost, upgrade: ObservedUpgrade) -> Tasks:
    """The primary waits until the replica is streaming."""
    yield _build_upgrade_task(host, upgrade, "open" if host.name == upgrade.primary else "start", wait_timeout=60)


def start_members(name: str, hosts: Sequence[str]) -> Step:
    """Return the step that starts Patroni, and waits until the member is the leader or a replica."""
    return Step(name, hosts, lambda host: [START_PATRONI, *wait_for_member(host)])


def stop_members(name: str, hosts: Sequence[str]) -> Step:
    """Return the step that stops Patroni, and keeps a reboot from starting it."""
    units = [{"name": "patroni.service", "state": "stopped", "enabled": False}]
    return Step(name, hosts, lambda _host: [Task("_service", {"units": units})])


@step("Restore the old data directory")
def restore_old_data(host: StepHost, upgrade: ObservedUpgrade, leader: str) -> Tasks:
    """The leader also registers the old cluster in etcd."""
    yield _build_upgrade_task(host, upgrade, "back", lead=host.name == leader)


@step("Set the current passwords")
def set_current_passwords(host: StepHost) -> Tasks:
    """The old data has the passwords from before the upgrade. After a rotation, neither replicas nor applications could log in."""
    users, port = host.plan["patroni"]["user_passwords"], host.plan["ports"]["postgresql"]
    arguments = {"users": users, "login_port": port, "skip_missing": True}
    # The server is read-only until Patroni has promoted it.
    yield Task("postgresql_passwords", arguments, until=lambda result: not result.get("failed"), retries=60)


@step("Remove the logical replication objects and the upgrade's entry in ignore_slots")
def disable_logical_replication(host: StepHost, upgrade: ObservedUpgrade, action: str = "tidy") -> Tasks:
    """Patroni would drop the slots of other consumers if the declared entries were removed too."""
    yield _build_upgrade_task(host, upgrade, action, COPY_MODULE)
    config = {"ignore_slots": host.plan["patroni"]["dynamic"].get("ignore_slots")}
    yield _build_patroni_task(host, "patroni_config", config=config)
