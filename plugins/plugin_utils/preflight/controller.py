# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Rules for the controller: the ansible-core version and the secrets directory. No I/O."""

from __future__ import annotations

from collections.abc import Iterator

from ...module_utils.formatting import format_count
from ..model.cluster import Cluster, ClusterHost
from ..model.facts import HostFacts
from .rule import Problem, probed_host_rule, rule

# The oldest and the newest ansible-core release that the test suite runs.
OLDEST_ANSIBLE_CORE = (2, 19)
NEWEST_ANSIBLE_CORE = (2, 22)
# How long a cluster must keep running after its last playbook (docs/unattended.md).
UNATTENDED_DAYS = 5 * 366
REMEDY = "After an upgrade from 0.3, run site.yml where the secrets directory is. Otherwise, see docs/runbooks/secrets-directory.md."

# Service secrets. Most are always generated, but a secret is in use only if all of its groups have members.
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
def check_ansible_core_version(cluster: Cluster) -> Iterator[Problem]:
    """Warn if ansible-core is newer than the tested releases."""
    release = max((host.controller.ansible_core for host in cluster.hosts.values()), default=(0, 0))
    if release > NEWEST_ANSIBLE_CORE:
        running, oldest, newest = (
            f"{major}.{minor}" for major, minor in (release, OLDEST_ANSIBLE_CORE, NEWEST_ANSIBLE_CORE)
        )
        yield Problem(
            subject="ansible-core",
            found=f"release {running}, which has not been tested with this version of the collection",
            allowed=f"{oldest} or later, tested up to {newest}",
            remedy=f"Review the output of --check --diff first, or run pip install ansible 'ansible-core=={newest}.*'.",
            warning=True,
        )


@probed_host_rule("ca_mismatch")
def check_ca_matches_hosts(host: ClusterHost, facts: HostFacts) -> Iterator[Problem]:
    """Reject a controller that does not have the CA that issued the hosts' certificates."""
    if not facts.ca_digests or facts.ca_digests & host.controller.ca_digests:
        return
    directory = host.settings.tls_dir if host.settings.tls_provider == "own" else "the secret store"
    content = "contains a different CA" if host.controller.ca_digests else "contains no CA"
    yield Problem(
        subject="tls_dir",
        found=f"the host already has certificates, but {directory} {content}",
        allowed="the CA used to deploy this cluster, because a different CA would break TLS connections between the hosts",
        remedy=REMEDY,
    )


@rule("ca_mismatch")
def check_ca_creation_is_safe(cluster: Cluster) -> Iterator[Problem]:
    """Prevent creating a CA while hosts that may already have one are excluded from the run."""
    unseen = [host.name for host in cluster.list_hosts() if host.facts is None]
    seen = [host for host, _facts in cluster.list_probed_hosts()]
    if unseen and seen and not any(host.controller.ca_digests for host in seen):
        yield Problem(
            subject="tls_dir",
            found=f"no CA in {seen[0].settings.tls_dir}, and some hosts were not inspected: {', '.join(unseen)}",
            allowed="a run that checks every host for an existing CA before creating a new one",
            remedy="Run the playbook without --limit.",
        )


@rule("ca_expiry")
def check_ca_outlasts_neglect(cluster: Cluster) -> Iterator[Problem]:
    """Warn while there is time to distribute a new CA. An operator who sets tls_days has chosen to renew certificates regularly."""
    for host, _facts in list(cluster.list_probed_hosts())[:1]:
        days, settings = host.controller.ca_days_left, host.settings
        if (
            days is not None
            and days < UNATTENDED_DAYS
            and settings.tls_provider == "internal"
            and not settings.tls_days
        ):
            yield Problem(
                subject="tls_ca_days",
                found=f"a CA that expires in {format_count(days, 'day')}, together with all of its certificates",
                allowed="five years or more, so that the cluster keeps running without playbooks",
                remedy="Replace the CAs with rotate_certificates.yml; see docs/rotate_certificates.md.",
                warning=True,
            )


@rule("missing_secret")
def check_missing_secrets(cluster: Cluster) -> Iterator[Problem]:
    """Reject a secret store that is missing a secret in use. A regenerated secret would not match the cluster."""
    for host, facts in cluster.list_probed_hosts():
        for name in sorted(facts.secrets - host.controller.secrets):
            if (host.controller.secrets or host.controller.ca_digests) and is_secret_in_use(name, host, cluster):
                yield Problem(
                    hosts=(host.name,),
                    subject="cluster_secrets_dir",
                    found=f"the secret {name} is in use but missing from the secret store",
                    allowed="a file for each secret in use",
                    remedy=REMEDY,
                )


@rule("secrets_exposed", "secrets_tracked")
def check_secrets_exposure(cluster: Cluster) -> Iterator[Problem]:
    """Warn if other users can read the secrets directory, and reject secrets tracked by Git."""
    seen: dict[str, ClusterHost] = {host.settings.cluster_secrets_dir: host for host in reversed(cluster.list_hosts())}
    for directory, host in seen.items():
        if exposed := host.controller.exposed:
            yield Problem(
                rule="secrets_exposed",
                subject="cluster_secrets_dir",
                found=f"other users on this controller can read {directory}, including {format_count(len(exposed) - 1, 'file')}",
                allowed="owner-only permissions on the directory and its files",
                remedy=f"Run `chmod -R go= {directory}`.",
                warning=True,
            )
        if tracked := host.controller.tracked:
            yield Problem(
                rule="secrets_tracked",
                subject="cluster_secrets_dir",
                found=f"Git tracks {format_count(len(tracked), 'file')} in {directory}, including {tracked[0]}",
                allowed="no secrets in version control",
                remedy=f"Run `git -C {directory} rm -r --cached .` and commit."
                " Then rotate all secrets, because they remain in the history.",
            )


def is_secret_in_use(name: str, host: ClusterHost, cluster: Cluster) -> bool:
    """Return whether the current inventory still reads a secret from its file."""
    if name in SECRETS:
        # An external Prometheus does not require a host in the monitoring group.
        defined = host.settings.variables.user_defined_names
        groups = set(SECRETS[name]) - ({"monitoring"} if "monitoring_enabled" in defined else set())
        return f"cluster_{name}_password" not in defined and all(map(cluster.list_hosts, groups))
    return any(name in _list_generated_secrets(one) for one in cluster.list_hosts())


def _list_generated_secrets(host: ClusterHost) -> list[str]:
    """Return the file names of the secrets of users and backup destinations that the inventory does not set itself."""
    settings = host.settings
    kinds = (
        ("postgresql_user_", settings.declared_objects.users, "password"),
        ("valkey_user_", settings.declared_objects.valkey_users, "password"),
        ("pgbackrest_", settings.pgbackrest_repositories, "passphrase"),
        # A new secret could neither decrypt nor verify the existing copies.
        ("offsite_", settings.backup_offsite, "crypt_password"),
    )
    return [prefix + entry["name"] for prefix, entries, key in kinds for entry in entries if not entry.get(key)]
