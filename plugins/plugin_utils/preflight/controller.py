# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules about the controller: its ansible-core release and the cluster's secrets directory. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from .model import Host, Inventory, Problem, count, rule

# The oldest and the newest ansible-core release that the test suite runs.
OLDEST_ANSIBLE_CORE = (2, 19)
NEWEST_ANSIBLE_CORE = (2, 22)

_USERS = {"postgresql_user_": "patroni_users", "valkey_user_": "valkey_users"}
_REPOSITORY = "pgbackrest_"
_OFFSITE = "offsite_"
# Secrets of the services. Most are made whatever the inventory has, but hosts use one only if each of its groups has members.
SECRETS = {
    "etcd_root": ("etcd",),
    "etcd_patroni": ("postgresql",),
    "patroni": ("postgresql",),
    "postgresql_superuser": ("postgresql",),
    "postgresql_replication": ("postgresql",),
    "postgresql_rewind": ("postgresql",),
    "postgresql_dump": ("postgresql", "backup"),
    "pgbouncer": ("balancer",),
    "pgbouncer_console": ("balancer",),
    "valkey_admin": ("valkey",),
    "valkey_replication": ("valkey",),
    "valkey_respread": ("valkey",),
    "valkey_sentinel": ("valkey",),
    "valkey_sentinel_check": ("valkey",),
    "valkey_backup": ("valkey", "backup"),
    "valkey_monitor": ("valkey", "monitoring"),
    "valkey_watcher": ("valkey", "monitoring"),
}


@rule("ansible_core_untested")
def ansible_core_untested(inventory: Inventory) -> Iterator[Problem]:
    """Warn if ansible-core is newer than the tested releases."""
    if inventory.ansible_core > NEWEST_ANSIBLE_CORE:
        running, oldest, newest = (
            f"{major}.{minor}" for major, minor in (inventory.ansible_core, OLDEST_ANSIBLE_CORE, NEWEST_ANSIBLE_CORE)
        )
        yield Problem(
            rule="ansible_core_untested",
            hosts=(),
            subject="ansible-core",
            found=f"release {running}, with which this version of the collection has not been tested",
            allowed=f"any release from {oldest}, tested up to {newest}",
            remedy=f"review the output of --check --diff first, or run pip install ansible 'ansible-core=={newest}.*'",
            warning=True,
        )


@rule("authority", reads=("cluster_secrets_dir", "tls_folder"))
def authority(inventory: Inventory) -> Iterator[Problem]:
    """Refuse a controller whose folder does not know the authority by which hosts' certificates are issued."""
    for host, probe in inventory.probed():
        if not probe.authorities or probe.authorities & host.authorities:
            continue
        folder = host.value("tls_folder")
        knows = "knows another authority" if host.authorities else "has none"
        yield Problem(
            rule="authority",
            hosts=(host.name,),
            subject="tls_folder",
            found=f"certificates of an authority on the host, and {folder} of this controller {knows}",
            allowed="the folder with which this cluster was set up; another one would cut every host off from the others",
            remedy=f"bring the folder {host.value('cluster_secrets_dir')} from the controller that has it, or from its backup",
        )


@rule("authority", reads=("tls_folder",))
def first_run(inventory: Inventory) -> Iterator[Problem]:
    """Refuse to make an authority while hosts are left out, which may have one."""
    unseen = [host.name for host in inventory.stack if host.probe is None]
    seen = [host for host, _probe in inventory.probed()]
    if unseen and seen and not any(host.authorities for host in seen):
        yield Problem(
            rule="authority",
            hosts=(),
            subject="tls_folder",
            found=f"no authority in {seen[0].value('tls_folder')}, and hosts that were not looked at: {', '.join(unseen)}",
            allowed="a new authority only where no host of the inventory has one",
            remedy="bring the folder of the cluster's secrets, or run without --limit",
        )


@rule("missing_secret", reads=("cluster_secrets_dir",))
def missing_secrets(inventory: Inventory) -> Iterator[Problem]:
    """Refuse a folder that lacks a secret which the cluster uses; a new one would fit nothing."""
    for host, probe in inventory.probed():
        for name in sorted(probe.secrets - host.secrets):
            if host.secrets and needed(name, host, inventory):
                yield Problem(
                    rule="missing_secret",
                    hosts=(host.name,),
                    subject="cluster_secrets_dir",
                    found=f"no file {name} in {host.value('cluster_secrets_dir')}, with which the cluster was set up",
                    allowed="every secret that the cluster uses",
                    remedy="bring the file from the controller that has it, or from its backup",
                )


@rule("secrets_exposed", "secrets_tracked", reads=("cluster_secrets_dir",))
def secrets_of_others(inventory: Inventory) -> Iterator[Problem]:
    """Warn of a folder of secrets that others on the controller can read; refuse one that git hands on."""
    seen: dict[str, Host] = {str(host.value("cluster_secrets_dir")): host for host in reversed(inventory.stack)}
    for folder, host in seen.items():
        if host.exposed:
            yield Problem(
                rule="secrets_exposed",
                hosts=(),
                subject="cluster_secrets_dir",
                found=f"{folder} open to other users of this controller, with {count(len(host.exposed) - 1, 'file')} that they can read",
                allowed="a folder and files that only their owner can open",
                remedy=f"chmod -R go= {folder}",
                warning=True,
            )
        if host.tracked:
            yield Problem(
                rule="secrets_tracked",
                hosts=(),
                subject="cluster_secrets_dir",
                found=f"{count(len(host.tracked), 'file')} of {folder} in a git repository, such as {host.tracked[0]}",
                allowed="secrets that no repository hands on",
                remedy=f"git -C {folder} rm -r --cached . and commit; then rotate all of them: the history keeps the old ones",
            )


def needed(name: str, host: Host, inventory: Inventory) -> bool:
    """Return whether the inventory as it is now still takes a secret from its file."""
    if name in SECRETS:
        # A Prometheus elsewhere needs no host of the group.
        groups = set(SECRETS[name]) - ({"monitoring"} if "monitoring_enabled" in host.given else set())
        return f"cluster_{name}_password" not in host.given and all(map(inventory.members, groups))
    for prefix, users in _USERS.items():
        if name.startswith(prefix):
            return any(
                _takes_file(entry, name.removeprefix(prefix), "password") for entry in _entries(inventory, users)
            )
    if name.startswith(_REPOSITORY):
        declared = _entries(inventory, "pgbackrest_repositories")
        wanted = name.removeprefix(_REPOSITORY)
        return any(_takes_file(entry, wanted, "passphrase") for entry in declared)
    if name.startswith(_OFFSITE):
        # Another one would neither open nor prove a copy that is there.
        places = _entries(inventory, "backup_offsite")
        return any(_takes_file(place, name.removeprefix(_OFFSITE), "crypt_password") for place in places)
    return False


def _entries(inventory: Inventory, variable: str) -> Iterator[Mapping[str, object]]:
    for host in inventory.stack:
        declared = host.value(variable)
        yield from (entry for entry in (declared if isinstance(declared, list) else []) if isinstance(entry, Mapping))


def _takes_file(entry: Mapping[str, object], name: str, own: str) -> bool:
    return entry.get("name") == name and not entry.get(own)
