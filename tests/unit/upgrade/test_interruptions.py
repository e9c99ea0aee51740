# SPDX-License-Identifier: Apache-2.0
"""upgrade_release.yml is killed before each of its changes on simulated hosts, and the next run completes the upgrade."""

from __future__ import annotations

import functools
import itertools
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from ansible_collections.holdfast.persistence.plugins.plugin_utils.operations import release_upgrade
from support.playbook_simulator import Killed, PlaybookSimulator, TaskError, Values

OLD, NEW = "bookworm", "trixie"
HOSTS = ["node1", "node2", "node3"]
GROUPS = dict.fromkeys(("all", "etcd", "postgresql"), HOSTS)
FILES = [f"_upgrade_release/{name}.yml" for name in ("repair_packages", "plan", "hosts", "tasks/host")]


@dataclass
class Host:
    """The releases of a host's package sources, packages and last boot, and the state of its services."""

    sources: str = OLD
    packages: str = OLD
    booted: str = OLD
    is_serving: bool = True
    has_marker: bool = False
    holds_pgbackrest: bool = False


class Cluster:
    """The tasks that read or change the hosts. Each asserts what must hold when it runs."""

    def __init__(self) -> None:
        self.hosts = {name: Host() for name in HOSTS}
        self.leader, self.indexes = "node2", OLD

    def run(self, limit: int | None = None) -> bool:
        """Run the playbook, and kill it after `limit` changes. Returns whether it has finished."""
        count = itertools.count()

        def change(apply: Callable[[str, Values], Any], name: str, options: Values) -> Any:
            if next(count) == limit:
                raise Killed
            return apply(name, options)

        changes = {
            "dpkg_selections": self.hold_pgbackrest,
            "_apt_release": self.change_sources,
            "_service": lambda name, _options: setattr(self.hosts[name], "has_marker", True),
            "file": lambda name, _options: setattr(self.hosts[name], "has_marker", False),
            "systemd_service": self.change_service,
            "apt": self.upgrade_packages,
            "reboot": self.reboot,
            "switchover.yml": self.switch_over,
            "_postgresql_collations": self.rebuild_indexes,
        }
        handlers = {name: functools.partial(change, apply) for name, apply in changes.items()}
        queries = {
            "stat": lambda name, _options: {"stat": {"exists": self.hosts[name].has_marker}},
            "_status": lambda _name, _options: {"addresses": [], "work": []},
            "_host_probe": lambda _name, _options: {"filesystems": [{"free_mib": 10_000}]},
            "_common/tasks/wait_until_healthy.yml": self.wait_until_healthy,
        }
        hostvars = {name: self.gather(name) for name in HOSTS}
        try:
            PlaybookSimulator(FILES, handlers | queries, hostvars, release_upgrade).run("upgrade_release.yml")
        except Killed:
            return False
        return True

    def gather(self, name: str) -> dict[str, Any]:
        plan = {"release": self.hosts[name].packages, "releases": [OLD, NEW], "vip": "", "archiving": True}
        return {
            "cluster_plan": {**plan, "units": ["patroni.service"], "platform": {"postgresql": {"version": 15}}},
            "__options": {"upgrade_to": NEW, "upgrade_reboot": True},
            "__asked_patroni": {"result": {"leader": self.leader}},
            "groups": GROUPS,
            "group_names": list(GROUPS),
            "ansible_play_hosts": HOSTS,
            "ansible_play_hosts_all": HOSTS,
        }

    def hold_pgbackrest(self, name: str, options: Values) -> None:
        self.hosts[name].holds_pgbackrest = options["selection"] == "hold"

    def change_sources(self, name: str, options: Values) -> Values:
        if not options.get("check_mode"):
            self.hosts[name].sources = options["release"]
        return {"foreign": []}

    def change_service(self, name: str, options: Values) -> None:
        self.hosts[name].is_serving = options["state"] == "started"
        assert self.hosts[self.leader].is_serving, "the primary was stopped without a switchover"
        assert sum(not host.is_serving for host in self.hosts.values()) <= 1, "two hosts are down"

    def upgrade_packages(self, name: str, _options: Values) -> None:
        host = self.hosts[name]
        assert host.holds_pgbackrest and not host.is_serving, host
        host.packages = host.sources

    def reboot(self, name: str, _options: Values) -> None:
        self.hosts[name].booted, self.hosts[name].is_serving = self.hosts[name].packages, True

    def switch_over(self, name: str, _options: Values) -> None:
        if name == HOSTS[0]:
            self.leader = next(one for one in HOSTS if one != self.leader)
            assert self.hosts[self.leader].booted == NEW, "the new primary has not been upgraded"

    def rebuild_indexes(self, _name: str, _options: Values) -> None:
        self.indexes = self.hosts[self.leader].packages

    def wait_until_healthy(self, _name: str, _options: Values) -> None:
        if not all(host.is_serving for host in self.hosts.values()):
            raise TaskError("a member is down")


def test_killed_upgrade_resumes() -> None:
    for limit in itertools.count():
        cluster = Cluster()
        if cluster.run(limit):
            break
        cluster.run()
        assert cluster.hosts == dict.fromkeys(HOSTS, Host(NEW, NEW, NEW)), limit
        assert cluster.indexes == NEW, limit
    assert limit > 20
