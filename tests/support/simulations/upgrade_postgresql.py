# SPDX-License-Identifier: Apache-2.0
"""Three members that are also load balancers, a backup host, and a client that commits a row after every change.

The real upgrade modules run on the directories of simulated_cluster.py.
"""

from __future__ import annotations

import base64
import getpass
import json
import shutil
import tempfile
import weakref
from collections.abc import Mapping
from pathlib import Path
from types import ModuleType, SimpleNamespace
from typing import Any

import pytest
from ansible_collections.holdfast.persistence.plugins.module_utils.errors import OperationError
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade import stages
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.host import UpgradePaths
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql_upgrade.logical import switchover
from ansible_collections.holdfast.persistence.plugins.modules import _postgresql_upgrade, _postgresql_upgrade_copy
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.framework import Stage, Values
from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations.upgrade_postgresql.steps import CATALOGS

from support import plans, simulated_machine
from support.operation_simulator import FAILURE, Fault, Killed, Simulation, resolve_plan
from support.simulated_cluster import HOSTS, NEW, OLD, PORT, Cluster, Etcd


class SimulatedTasks(Simulation):
    """The modules, task files and plays of the upgrade."""

    machine: simulated_machine.Machine

    def __init__(self, root: Path) -> None:
        super().__init__()
        self.cluster = Cluster(root)
        # The version that each host has recorded as that of the cluster.
        self.versions = dict.fromkeys(HOSTS, OLD)
        self.rehearsal_problem = ""
        self.variables: dict[str, dict[str, Any]] = {"ansible_forks": dict.fromkeys(HOSTS, 1)}
        self._arguments: Values = {}

    def read_variable(self, name: str) -> Mapping[str, Any]:
        return self.variables[name]

    def run_plays_before(self, stage: Stage) -> None:
        if stage.name == "finish":
            for host in HOSTS:
                self._change(host, "record the version", self.versions.update, {host: stage.variables["version"]})
            for host in HOSTS:
                self._change(host, "deploy Patroni", self._deploy_patroni, host)

    def locate_installations(self, host: str, variables: Values) -> None:
        versions = {"old": self.versions[host], "new": NEW, **variables}
        self.variables.setdefault("__upgrade_installations", {})[host] = {
            name: {
                "version": int(version),
                "data_dir": str(self.cluster.data(host, int(version))),
                "bin_dir": f"{self.cluster.root}/{version}",
            }
            for name, version in versions.items()
        }

    def install_packages(self, host: str, variables: Values) -> None:
        assert variables["version"] == NEW

    def write_patroni_config(self, host: str, variables: Values) -> None:
        name = f"upgrade/{variables['file']}"
        self._change(host, f"write {name}", self.cluster.configure, host, variables["version"], name)

    def manage_slots(self, host: str, variables: Values) -> None:
        assert self.cluster.member(host) and variables["slots"]

    def read_catalogs(self, host: str, variables: Values) -> None:
        archive = self.cluster.root / variables["primary"] / "upgrade/catalogs.tar.gz"
        self.variables.setdefault(str(CATALOGS["name"]), {})[host] = base64.b64encode(archive.read_bytes()).decode()

    def postgresql_upgrade(self, host: str, arguments: Values) -> Values:
        if "catalogs" in arguments:
            arguments = {**arguments, "catalogs": self.variables[arguments["catalogs"]["name"]][host]}
        return self._run_module(_postgresql_upgrade, host, arguments)

    def postgresql_upgrade_copy(self, host: str, arguments: Values) -> Values:
        self.machine.copy_port = self.load_plan(host)["ports"]["postgresql_copy"]
        # Without pools to pause, only the old server's own rules keep clients from writing during a logical cutover.
        return self._run_module(_postgresql_upgrade_copy, host, {**arguments, "pools": None})

    def postgresql_upgrade_rehearsal(self, host: str, arguments: Values) -> Values:
        if self._is_dry_run():
            return {"problem": self.rehearsal_problem}
        self.rehearsal_problem = ""
        return {"backup": "F1", "seconds": {"stop": 12.4, "sort": 1.2}, "indexes": 3}

    def query_members(self, host: str, arguments: Values) -> Values:
        cluster = self.cluster
        if arguments["module"].endswith("pgbouncer_pool"):
            assert self._is_dry_run()
            return {"errors": ["The pools are already paused"] if host in cluster.paused_pools else []}
        stopped = [name for name in HOSTS if not cluster.member(name)]
        if not cluster.patroni or (stopped and "expect" in arguments["options"]):
            return {"answered_by": "", "result": {}, "errors": [f"{', '.join(stopped)} is not running"]}
        result = {"leader": cluster.etcd.keys.get("leader"), "paused": cluster.is_paused}
        return {"answered_by": host, "result": result, "errors": []}

    def pgbouncer_pool(self, host: str, arguments: Values) -> None:
        pools, state = self.cluster.paused_pools, arguments["state"]
        if state in ("paused", "resumed") and not self.check_mode:
            self._change(host, f"pools {state}", pools.add if state == "paused" else pools.discard, host)

    def patroni_member(self, host: str, arguments: Values) -> None:
        if host not in self.cluster.patroni:
            raise OperationError(f"{host}: Patroni does not respond")
        if arguments["state"] == "restarted":
            assert self.cluster.paused_pools == set(HOSTS)
            return
        config = json.dumps({"pause": True} if arguments["state"] == "paused" else {})
        self._change(host, f"Patroni {arguments['state']}", self.cluster.etcd.put, "config", config)

    def patroni_config(self, host: str, arguments: Values) -> None:
        assert not self.check_mode

    def patroni_cluster_info(self, host: str, arguments: Values) -> Values:
        self.cluster.advance()
        if not self.cluster.member(host):
            raise OperationError(f"{host}: the member did not start")
        leader = self.cluster.etcd.keys.get("leader")
        return {"leader": leader, "pending_restart": [leader]}

    def postgresql_passwords(self, host: str, arguments: Values) -> None:
        assert host == self.cluster.etcd.keys["leader"]

    def service(self, host: str, arguments: Values) -> None:
        if arguments["units"][0]["enabled"]:
            self._change(host, "start Patroni", self._start_patroni)
        else:
            self._change(host, "stop Patroni", self.machine.systemctl, "disable", "--now")

    def _is_dry_run(self) -> bool:
        task = self.calls[-1][-1]
        return bool(task and task.is_dry_run)

    def _change(self, host: str, name: str, *call: Any) -> None:
        assert not self.check_mode
        self.machine.host = host
        self.machine.change(name, *call)

    def _start_patroni(self) -> None:
        self.machine.systemctl("start")
        self.machine.systemctl("enable")

    def _deploy_patroni(self, host: str) -> None:
        self.cluster.configure(host, self.versions[host])
        self.cluster.load(host)
        self._start_patroni()
        self.patroni_cluster_info(host, {})

    def _run_module(self, module: ModuleType, host: str, arguments: Values) -> Values:
        raise NotImplementedError


class Hosts(SimulatedTasks):
    """A cluster on the old version.

    With interrupts_modules, a fault occurs before each change instead of each task. For slow_standbys, see Machine.
    """

    playbook = "upgrade_postgresql"

    def __init__(self, *, interrupts_modules: bool = False, slow_standbys: bool = False) -> None:
        self._directory = tempfile.mkdtemp(prefix="holdfast-upgrade-")
        weakref.finalize(self, shutil.rmtree, self._directory)
        super().__init__(Path(self._directory))
        self.groups = {"all": [*HOSTS, "backup1"], "postgresql": HOSTS, "balancer": HOSTS, "backup": ["backup1"]}
        self.options = {"confirm_upgrade": self.load_plan(HOSTS[0])["name"]}
        self.machine = simulated_machine.Machine(self.cluster, self._record_change, slow_standbys=slow_standbys)
        # The changes that the last run has applied.
        self.changes: list[str] = []
        self._interrupts_modules = interrupts_modules

    def load_plan(self, host: str) -> Values:
        plan = resolve_plan(HOSTS[0], json.dumps(plans.GROUPS), json.dumps(self.inventory))
        return {**plan, "patroni": {**plan["patroni"], "wal_path": str(self.cluster.root / host / "wal")}}

    def allow_interruption(self) -> None:
        if not self._interrupts_modules:
            super().allow_interruption()

    def run(self, fault: Fault | None = None, *, check_mode: bool = False, **options: Any) -> None:
        self.changes = []
        try:
            with pytest.MonkeyPatch.context() as patch:
                simulated_machine.replace_system(patch, self.machine)
                simulated_machine.replace_sql(patch, self.machine)
                patch.setattr(switchover, "read_api_urls", self._switch_replicas)
                super().run(fault, check_mode=check_mode, **options)
        except Killed:
            self.expire_pool_timers()
            raise

    def rerun(self) -> None:
        self.expire_pool_timers()
        try:
            self.run()
        except OperationError as error:
            if "A rollback was interrupted" not in str(error):
                raise
            self.run(upgrade_action="rollback")
            self.assert_running(OLD)
            self.run()

    def assert_safe(self, fault: str) -> None:
        """A server that accepts writes has every acknowledged row, and a failed step leaves such a server."""
        cluster, written = self.cluster, len(self.cluster.acknowledged)
        # This also asserts that there is only one such server.
        cluster.advance()
        for server in cluster.servers.values():
            if server.is_primary and server.admits_clients and server.port == PORT:
                assert server.table.rows >= set(cluster.acknowledged), f"{server.host} has lost rows"
        if fault == FAILURE:
            assert len(cluster.acknowledged) > written, "clients cannot write"
            # Only a load balancer whose own cleanup has failed is left to its timer.
            assert len(cluster.paused_pools) <= 1

    def assert_complete(self) -> None:
        self.assert_running(NEW)

    def assert_running(self, version: int, *, may_lose: int | None = None) -> None:
        """Assert that the whole cluster runs on a version and accepts writes, and that every member has all acknowledged rows.

        may_lose is a version whose writes a rollback was allowed to discard.
        """
        cluster, written = self.cluster, len(self.cluster.acknowledged)
        cluster.advance()
        assert len(cluster.acknowledged) > written, "clients cannot write"
        assert (cluster.is_paused, cluster.paused_pools, cluster.enabled) == (False, set(), set(HOSTS))
        assert set(cluster.servers) == {(host, version) for host in HOSTS}, list(cluster.servers)
        rows = {row for row, writer in cluster.acknowledged.items() if writer != may_lose}
        for host in HOSTS:
            server = cluster.member(host)
            assert server and server.table.rows >= rows, f"{host} has lost rows"
            assert self.versions[host] == version, f"{host} has recorded the wrong version"
            assert (cluster.data(host, version) / "pg_wal").resolve() == cluster.root / host / "wal"
            state = UpgradePaths(str(cluster.root / host / "upgrade"), "", "").read_state()
            assert not stages.has_upgrade_record(state), f"{host} has an unfinished upgrade: {state}"

    def _record_change(self, change: str) -> None:
        if self._interrupts_modules:
            # Exception handlers do not run after SIGKILL, so their changes are interrupted too.
            self.position = len(self.changes)
            super().allow_interruption()
        self.changes.append(change)

    def expire_pool_timers(self) -> None:
        """Clients return to whichever server admits them."""
        self.cluster.paused_pools.clear()
        self.cluster.advance()

    def _run_module(self, module: ModuleType, host: str, arguments: Values) -> Values:
        directory, result = self.cluster.root / host, dict[str, Any]()
        own = {
            "directory": str(directory / "upgrade"),
            "config_file": str(directory / "config.yml"),
            "user": getpass.getuser(),
        }

        def fail(msg: str) -> None:
            raise OperationError(f"{host}: {msg}")

        def create_module(argument_spec: Values, **_others: Any) -> SimpleNamespace:
            params = {name: spec.get("default") for name, spec in argument_spec.items()} | own | dict(arguments)
            return SimpleNamespace(params=params, check_mode=self.check_mode, exit_json=result.update, fail_json=fail)

        caller, self.machine.host, self._arguments = self.machine.host, host, arguments
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(module, "AnsibleModule", create_module)
            module.main()
        self.machine.host = caller
        return result

    def _switch_replicas(self, _keys: Etcd) -> dict[str, str]:
        """Run the replicas' part of the cutover, which the primary waits for, and return the Patroni URLs that still respond."""
        for host in (name for name in HOSTS if name != self.machine.host):
            paths = {
                **self.variables["__upgrade_installations"][host],
                "wal_dir": str(self.cluster.root / host / "wal"),
            }
            self._run_module(_postgresql_upgrade_copy, host, {**self._arguments, **paths, "lead": False})
        return {}
