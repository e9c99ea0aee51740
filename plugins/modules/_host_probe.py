#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Module that looks at a host, for the preflight."""

from __future__ import annotations

DOCUMENTATION = r"""
module: _host_probe
short_description: Look at everything on a host that an installation depends on
version_added: 0.3.0
author: The holdfast.persistence authors (@holdfast)
description:
  - This module is private to the collection. It can change or be removed in any release.
  - Reads the release, memory, clock, file systems, addresses, listening ports and existing data directories of a host,
    in one task.
  - It works on a bare host, and changes nothing.
  - An action plugin adds O(ignore:clock), the bounds of the difference between the host's clock and the controller's.
  - Owners of ports and contents of data directories are only visible to root.
attributes:
  check_mode:
    description: The module only reads.
    support: full
  diff_mode:
    description: There is nothing to compare.
    support: none
options:
  paths:
    description: Paths whose file systems are measured. A path that is missing counts as its nearest existing parent.
    type: list
    elements: path
    default: [/var/lib/etcd, /var/lib/postgresql, /var/lib/valkey, /var/lib/pgbackrest, /var/lib/prometheus]
  postgresql_root:
    description: Folder of PostgreSQL data directories; each is C(<version>/<name>) below it.
    type: path
    default: /var/lib/postgresql
  postgresql_data_dirs:
    description: PostgreSQL data directories that may lie elsewhere. Their file systems are measured, too.
    type: list
    elements: path
    default: []
  etcd_root:
    description: Folder of etcd data directories.
    type: path
    default: /var/lib/etcd
  etcd_data_dirs:
    description: Data directories of etcd that may lie elsewhere. Their file systems are measured, too.
    type: list
    elements: path
    default: []
  valkey_root:
    description: Folder of Valkey data directories, one an instance.
    type: path
    default: /var/lib/valkey
  etc:
    description: Folder of the services' configurations.
    type: path
    default: /etc
  tls_dir:
    description: Folder of the host's certificates.
    type: path
    default: /etc/ssl/holdfast
  watchdog_device:
    description: The watchdog device to inspect.
    type: path
    default: /dev/watchdog
  initdb:
    description: Options of C(initdb) as the role C(patroni) takes them. The host is asked for the locales that they name.
    type: raw
    default: []
  targets:
    description:
      - TCP ports to knock at, each with V(host), V(address) and V(port). A port that refuses the connection counts as reached.
      - On a host of the group C(monitoring) the action plugin gives what Prometheus is to scrape.
    type: list
    elements: dict
    default: []
  check_packages:
    description: Whether the action plugin checks that apt could install the packages that the host still needs.
    type: bool
    default: false
  wanted:
    description:
      - Set by the action plugin for that check, with C(packages), C(release), C(suite), C(suite_packages) and C(source).
      - The module then returns only RV(unavailable) and RV(candidates), or RV(source_error).
    type: dict
seealso:
  - module: holdfast.persistence._preflight
"""

EXAMPLES = r"""
- name: Look at the host
  holdfast.persistence._host_probe:
  register: probe

- name: Measure the file systems of data directories that lie elsewhere
  holdfast.persistence._host_probe:
    postgresql_data_dirs: [/srv/postgresql/orders]
    etcd_data_dirs: [/srv/etcd/orders]
  register: probe
"""

RETURN = r"""
unavailable:
  description: What apt cannot install. An empty C(reason) means that no source has the C(package); an empty C(package) is a conflict.
  type: list
  elements: dict
  returned: if O(check_packages=true) and packages are missing
  sample: [{package: rclone, reason: ""}]
candidates:
  description: The versions of the stack's packages that apt would install.
  type: dict
  returned: with RV(unavailable)
  sample: {patroni: 4.0.7-3}
source_error:
  description: Why apt cannot use C(host_package_source).
  type: str
  returned: if the source cannot be reached or verified
  sample: The repository is not signed.
os:
  description: Release of the operating system, with V(id), V(codename) and V(name).
  type: dict
  returned: always
  sample: {id: debian, codename: trixie, name: Debian GNU/Linux 13 (trixie)}
architecture:
  description: Architecture of the machine.
  type: str
  returned: always
  sample: x86_64
python:
  description: Version of the Python that ran the module.
  type: str
  returned: always
  sample: 3.13.5
memory_mib:
  description: Memory the host may use, in MiB; a control group's limit counts if it is lower.
  type: int
  returned: always
  sample: 16011
memory_total_mib:
  description: Memory the host has, in MiB.
  type: int
  returned: always
  sample: 16011
cpus:
  description: Number of processors the host may use.
  type: int
  returned: always
  sample: 8
cpus_total:
  description: Number of processors the host has.
  type: int
  returned: always
  sample: 8
systemd:
  description: Whether systemd is process 1.
  type: bool
  returned: always
  sample: true
container:
  description: Kind of container the host is, empty for a machine.
  type: str
  returned: always
  sample: docker
time:
  description:
    - First reading of the clock in seconds since the epoch (V(wall)), seconds from there to the end
      (V(elapsed)), and whether the kernel says that the clock is synchronised (V(synchronized), null if it won't tell).
  type: dict
  returned: always
  sample: {wall: 1764000000.25, elapsed: 0.031, synchronized: true}
clock:
  description: Least (V(low)) and greatest (V(high)) lead of the host's clock over the controller's, in seconds.
  type: dict
  returned: always
  sample: {low: -0.021, high: 0.034}
interfaces:
  description: Addresses, each with V(name) of the interface, V(address) and V(prefix) length in bits.
  type: list
  elements: dict
  returned: always
  sample: [{name: eth0, address: 192.0.2.11, prefix: 24}]
listeners:
  description: Listening TCP sockets, each with V(port), V(address), V(process) and its working V(directory).
  type: list
  elements: dict
  returned: always
  sample: [{port: 22, address: 0.0.0.0, process: sshd, directory: /}]
filesystems:
  description: File systems of O(paths), each with V(path), V(mount), V(free_mib), V(size_mib) and V(read_only).
  type: list
  elements: dict
  returned: always
  sample: [{path: /var/lib/etcd, mount: /, free_mib: 81920, size_mib: 102400, read_only: false}]
postgresql_dirs:
  description:
    - Directories that are or could be PostgreSQL's, each with V(path), V(version), V(system_identifier), whether it is V(empty),
      the place behind symbolic links (V(real)), whether that is a file system's own folder (V(mount)), and the place of its C(pg_wal)
      (V(wal)).
  type: list
  elements: dict
  returned: always
  sample: [{path: /srv/data, version: "17", system_identifier: "7574563", empty: false, real: /srv/data, mount: false, wal: /srv/wal/lab}]
etcd_dirs:
  description:
    - Directories of etcd, each with V(path), whether it is V(populated), whether the host is V(configured) for it,
      and its V(owner)'s cluster token.
  type: list
  elements: dict
  returned: always
  sample: [{path: /var/lib/etcd/holdfast, populated: true, configured: true, owner: holdfast}]
valkey_dirs:
  description:
    - Directories of Valkey, each with V(path), whether it is V(populated), whether an instance is V(configured) for it,
      and V(owner), which is V(cluster) if that is an instance in cluster mode.
  type: list
  elements: dict
  returned: always
  sample: [{path: /var/lib/valkey/7001, populated: true, configured: true, owner: cluster}]
patroni:
  description:
    - V(scope) and V(data_dir) of Patroni's configuration, and the latter behind symbolic links (V(real_dir)).
    - Empty without a configuration.
  type: dict
  returned: always
  sample:
    scope: holdfast
    data_dir: /var/lib/postgresql/17/holdfast
    real_dir: /var/lib/postgresql/17/holdfast
authorities:
  description: SHA-256 digests of the certificates of authorities that the host trusts, of C(ca.crt) in O(tls_dir).
  type: list
  elements: str
  returned: always
  sample: [7ea24e0b9486ad28997e5d3731b8b80603bff9e4b48fb0b6421adc6312e95c20]
missing_locales:
  description: Locales in O(initdb) that the host does not have.
  type: list
  elements: str
  returned: always
  sample: [de_DE.UTF-8]
unreached:
  description: Those of O(targets) that the host does not reach, each with its V(reason).
  type: list
  elements: dict
  returned: always
  sample: [{host: node2, address: 192.0.2.12, port: 9100, reason: timed out}]
recovery:
  description: The record of an unfinished disaster recovery, or an empty dictionary.
  type: dict
  returned: always
  sample: {request: {type: latest}}
secrets:
  description: Names of the secrets with which C(site.yml) has set the cluster up, without their values.
  type: list
  elements: str
  returned: always
  sample: [etcd_patroni, etcd_root]
address:
  description: Address at which the cluster knows the host, as C(site.yml) has set it up. Empty where it has not.
  type: str
  returned: always
  sample: 192.0.2.11
postgresql_version:
  description: Major version of PostgreSQL that the cluster has, as C(site.yml) has noted it. Empty where it has not.
  type: str
  returned: always
  sample: "17"
postgresql_programs:
  description: Major versions of PostgreSQL whose server is installed.
  type: list
  elements: str
  returned: always
  sample: ["17"]
managed:
  description: The state of what the roles manage, which lets them skip the tasks that have nothing to do.
  type: dict
  returned: always
  sample: {packages: [patroni], users: [pgbouncer], files: [], pgbouncer_user: pgbouncer, closed_ports: true}
  contains:
    packages: {description: The installed packages., type: list, elements: str}
    versions: {description: The version of each installed component., type: dict}
    package_source: {description: The apt source that the role C(host) has added., type: str}
    dpkg_interrupted: {description: Whether an installation of packages is unfinished., type: bool}
    users: {description: Those of the collection's system users that exist., type: list, elements: str}
    files: {description: Those files of the roles C(host) and C(monitoring) that mark an earlier run., type: list, elements: str}
    pgbouncer_user: {description: Owner of PgBouncer's key., type: str}
    closed_ports: {description: Whether the firewall rules close the internal ports without C(host_firewall)., type: bool}
    rules_drifted: {description: Whether the active firewall rules differ from their file., type: bool}
    foreign_policy: {description: Whether C(/usr/sbin/policy-rc.d) exists and belongs to someone else., type: bool}
    watchdog: {description: Whether O(watchdog_device) is present and in use., type: dict}
    has_patroni: {description: Whether Patroni has a configuration., type: bool}
    tuning: {description: The tuning that the role C(patroni) last applied., type: dict}
    legacy_authentication: {description: Whether PostgreSQL still accepts the certificates of release 0.1., type: bool}
"""

import ctypes
import glob
import json
import locale
import os
import platform
import pwd
import re
import socket
import struct
import time
from concurrent.futures import ThreadPoolExecutor

from ansible.module_utils.basic import AnsibleModule

from ..module_utils import host_facts
from ..module_utils.apt import probe as apt
from ..module_utils.apt import versions
from ..module_utils.apt.host import PACKAGE_SOURCE
from ..module_utils.files import mounts
from ..module_utils.kernel import watchdog
from ..module_utils.running import finished
from ..module_utils.tls.ca import digests

_MIB = 1024 * 1024
HANDSHAKE_SECONDS = 3
PARALLEL_HANDSHAKES = 64

# Where Debian keeps each major version of the server.
SERVERS = "/usr/lib/postgresql"

MARKERS = (
    *("holdfast/firewall.nft", "sysctl.d/60-holdfast.conf", "holdfast/web.yml"),
    *("systemd/system/prometheus*.service.d/holdfast.conf", "systemd/system/valkey-exporter-*.service"),
)
# The collection's own policy, and the one that an interrupted installation of packages leaves behind.
OWN_POLICY = re.compile(r"#!/bin/sh\n(# Managed by Ansible \(holdfast|exit 101\n\Z)")
COMPARE_RULES = "/usr/local/lib/holdfast/firewall-stands"
LEGACY_RULE = "hostssl replication replicator 127.0.0.1/32 scram-sha-256 clientcert=verify-ca"
# sys/timex.h
_STA_UNSYNC = 0x0040
_TIMEX_STATUS_OFFSET = 5 * ctypes.sizeof(ctypes.c_long)
_TIMEX_SIZE = 512  # more than the structure has on any architecture

# linux/netlink.h, linux/rtnetlink.h
_NETLINK_ROUTE = 0
_RTM_GETADDR = 22
_NLM_F_REQUEST_DUMP = 0x0301


def read_text(path):
    """Return the text of a file, empty if there is none."""
    return read_bytes(path).decode("utf-8", "replace")


def read_bytes(path):
    """Return the content of a file, empty if there is none or the kernel does not show it."""
    try:
        with open(path, "rb") as stream:
            return stream.read()
    except (FileNotFoundError, NotADirectoryError, PermissionError, ProcessLookupError):
        return b""


def names(path):
    """Return the names in a folder, sorted; none if there is no such folder."""
    try:
        return sorted(os.listdir(path))
    except (FileNotFoundError, NotADirectoryError, PermissionError, ProcessLookupError):
        return []


def folders(path):
    """Return the paths of the folders in a folder."""
    return [full for full in (os.path.join(path, name) for name in names(path)) if os.path.isdir(full)]


def link(path):
    """Return where a symbolic link points, empty if it is gone or the kernel does not show it."""
    try:
        return os.readlink(path)
    except (FileNotFoundError, PermissionError, ProcessLookupError):
        return ""


def container():
    """Return the kind of container this is, as systemd or the engine recorded it; empty on machines."""
    kind = read_text("/run/systemd/container").strip()
    if kind:
        return kind
    for entry in read_bytes("/proc/1/environ").split(b"\0"):
        if entry.startswith(b"container="):
            return entry.partition(b"=")[2].decode("utf-8", "replace")
    if os.path.exists("/.dockerenv"):
        return "docker"
    return "podman" if os.path.exists("/run/.containerenv") else ""


def synchronized():
    """Ask the kernel whether its clock is synchronised; None if it won't tell.

    adjtimex(2) only reads when the field `modes` is 0.
    """
    buffer = ctypes.create_string_buffer(_TIMEX_SIZE)
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.adjtimex(buffer) < 0:
        return None
    (status,) = struct.unpack_from("=i", buffer, _TIMEX_STATUS_OFFSET)
    return not status & _STA_UNSYNC


def interfaces():
    """Return the host's addresses, except those of the loopback and the links' own."""
    found = []
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_ROUTE) as netlink:
        netlink.settimeout(5)
        netlink.send(struct.pack("=IHHIIB3x", 20, _RTM_GETADDR, _NLM_F_REQUEST_DUMP, 1, 0, socket.AF_UNSPEC))
        last = False
        while not last:
            addresses, last = host_facts.interface_addresses(netlink.recv(65536))
            found += addresses
    return [
        {"name": socket.if_indextoname(index), "address": address, "prefix": prefix}
        for index, address, prefix in found
        if not address.startswith(("127.", "fe80:")) and address != "::1"
    ]


def listeners():
    """Return the listening sockets with their processes."""
    sockets = [item for table in ("tcp", "tcp6") for item in host_facts.listening(read_text("/proc/net/" + table))]
    owners = socket_owners({inode for _port, _address, inode in sockets})
    found = []
    for port, address, inode in sorted(sockets):
        pid = owners.get(inode)
        found.append(
            {
                "port": port,
                "address": address,
                "process": read_text(f"/proc/{pid}/comm").strip() if pid else "",
                "directory": link(f"/proc/{pid}/cwd") if pid else "",
            }
        )
    return found


def handshake(target):
    """Return why a port can't be reached, empty if it can. Before an installation nobody listens there."""
    try:
        socket.create_connection((target["address"], target["port"]), HANDSHAKE_SECONDS).close()
    except ConnectionRefusedError:
        return ""
    except OSError as error:
        return error.strerror or str(error)
    return ""


def unreached(targets):
    """Return the targets that can't be reached, each with its reason."""
    with ThreadPoolExecutor(PARALLEL_HANDSHAKES) as workers:
        reasons = workers.map(handshake, targets)
    return [{**target, "reason": reason} for target, reason in zip(targets, reasons, strict=True) if reason]


def socket_owners(inodes):
    """Return the first process that holds each of the sockets, by inode."""
    owners = {}
    for pid in sorted((name for name in names("/proc") if name.isdigit()), key=int):
        for descriptor in names(f"/proc/{pid}/fd"):
            target = link(f"/proc/{pid}/fd/{descriptor}")
            if target.startswith("socket:["):
                inode = int(target[8:-1])
                if inode in inodes:
                    owners.setdefault(inode, int(pid))
    return owners


def filesystem(path):
    """Measure the file system of a path or of its nearest existing parent."""
    existing = path
    while not os.path.exists(existing):
        existing = os.path.dirname(existing)
    room = os.statvfs(existing)
    return {
        "path": path,
        "mount": mounts.containing(path),
        "free_mib": room.f_bavail * room.f_frsize // _MIB,
        "size_mib": room.f_blocks * room.f_frsize // _MIB,
        "read_only": bool(room.f_flag & os.ST_RDONLY),
    }


def postgresql_dirs(root, more):
    """Return the folders two levels below root, and more of them that lie elsewhere."""
    paths = [path for version in folders(root) for path in folders(version)]
    return [
        {
            "path": path,
            "version": read_text(os.path.join(path, "PG_VERSION")).strip(),
            "system_identifier": host_facts.system_identifier(read_bytes(os.path.join(path, "global/pg_control"))),
            "empty": not names(path),
            "real": os.path.realpath(path),
            "mount": os.path.ismount(os.path.realpath(path)),
            "wal": os.path.realpath(f"{path}/pg_wal") if os.path.exists(f"{path}/pg_wal") else "",
        }
        for path in dict.fromkeys([*paths, *filter(os.path.isdir, more)])
    ]


def missing_locales(wanted):
    """Return the locales that the C library of this host does not have."""
    before = locale.setlocale(locale.LC_ALL)
    missing = []
    for name in wanted:
        try:
            locale.setlocale(locale.LC_ALL, name)
        except locale.Error:
            missing.append(name)
    locale.setlocale(locale.LC_ALL, before)
    return missing


def etcd_dirs(root, more, etc):
    """Return root's folders, more of them that lie elsewhere, and the one that etcd is configured for."""
    settings = host_facts.environment(read_text(os.path.join(etc, "default/etcd")))
    settings.update(host_facts.environment(read_text(os.path.join(etc, "default/etcd-bootstrap"))))
    # What Debian's unit says where its environment file doesn't.
    configured = settings.get("ETCD_DATA_DIR") or os.path.join(root, "default")
    return [
        {
            "path": path,
            "populated": bool(names(os.path.join(path, "member"))),
            "configured": path == configured,
            "owner": settings.get("ETCD_INITIAL_CLUSTER_TOKEN", "") if path == configured else "",
        }
        for path in dict.fromkeys([*folders(root), *filter(os.path.isdir, [*more, configured])])
    ]


def valkey_dirs(root, etc):
    """Return root's folders with what the instances' configurations say about them."""
    folder = os.path.join(etc, "valkey")
    owners = {}
    for name in names(folder):
        if name.endswith(".conf"):
            settings = host_facts.valkey(text := read_text(os.path.join(folder, name)))
            if settings["dir"]:
                alone = "replication" if "\n# valkey_mode: replication" in text else "single"
                owners[settings["dir"]] = "cluster" if settings["cluster"] else alone
    return [
        {
            "path": path,
            "populated": bool(names(path)),
            "configured": path in owners,
            "owner": owners.get(path, ""),
        }
        for path in folders(root)
    ]


def patroni(etc):
    """Return what Patroni's configuration says, and where its data directory is behind symbolic links."""
    settings = host_facts.patroni(read_text(os.path.join(etc, "patroni/config.yml")))
    return {**settings, "real_dir": os.path.realpath(settings["data_dir"]) if settings["data_dir"] else ""}


def cgroup_limit():
    """Return the memory limit of the control group, empty if there is none."""
    return read_text("/sys/fs/cgroup/memory.max") or read_text("/sys/fs/cgroup/memory/memory.limit_in_bytes")


def user_id(name):
    """Return the ID of a user, or None if there is no such user."""
    try:
        return pwd.getpwnam(name).pw_uid
    except KeyError:
        return None


def managed(etc, tls_dir, watchdog_device):
    """Return the state of what the roles manage."""
    key, policy = os.path.join(tls_dir, "pgbouncer.pem"), read_text("/usr/sbin/policy-rc.d")
    owner = os.stat(key).st_uid if os.path.exists(key) else -1
    status = read_text("/var/lib/dpkg/status")
    rules = read_text(os.path.join(etc, "holdfast/firewall.nft"))
    packages = host_facts.installed_packages(status)
    return {
        "packages": list(packages),
        "versions": versions.of_components(packages),
        "package_source": read_text(PACKAGE_SOURCE),
        "dpkg_interrupted": host_facts.dpkg_interrupted(status, names("/var/lib/dpkg/updates")),
        "users": [name for name in ("pgbouncer", "holdfast-backup") if user_id(name) is not None],
        "files": sorted(path for pattern in MARKERS for path in glob.glob(os.path.join(etc, pattern))),
        "pgbouncer_user": next((name for name in ("postgres", "pgbouncer") if user_id(name) == owner), ""),
        "closed_ports": "policy accept" in rules or "stay closed without host_firewall" in rules,
        # The unit stays active if someone changes the rules in the kernel.
        "rules_drifted": bool(rules) and os.path.exists(COMPARE_RULES) and finished([COMPARE_RULES]).returncode != 0,
        "foreign_policy": bool(policy) and not OWN_POLICY.match(policy),
        "watchdog": watchdog.inspect(watchdog_device),
        "has_patroni": os.path.exists(os.path.join(etc, "patroni/config.yml")),
        "tuning": json.loads(read_text(os.path.join(etc, "holdfast/tuning.json")) or "{}"),
        "legacy_authentication": LEGACY_RULE in read_text(os.path.join(etc, "patroni/config.yml")),
    }


def probe(parameters):
    """Return everything but the clock's readings."""
    configured = patroni(parameters["etc"])
    data_dirs = [*parameters["postgresql_data_dirs"], *filter(None, [configured["data_dir"]])]
    measured = [*parameters["paths"], *data_dirs, *parameters["etcd_data_dirs"]]
    # A major version or an instance can have a file system of its own.
    measured += [path for engine in ("postgresql", "etcd", "valkey") for path in folders(parameters[f"{engine}_root"])]
    return {
        "os": host_facts.os_release(read_text("/etc/os-release")),
        "architecture": platform.machine(),
        "python": platform.python_version(),
        "memory_mib": host_facts.memory_mib(read_text("/proc/meminfo"), cgroup_limit()),
        "memory_total_mib": host_facts.memory_mib(read_text("/proc/meminfo"), ""),
        "cpus": len(os.sched_getaffinity(0)),
        "cpus_total": os.cpu_count(),
        "managed": managed(parameters["etc"], parameters["tls_dir"], parameters["watchdog_device"]),
        "systemd": read_text("/proc/1/comm").strip() == "systemd",
        "container": container(),
        "interfaces": interfaces(),
        "listeners": listeners(),
        "filesystems": [filesystem(path) for path in dict.fromkeys(measured)],
        "postgresql_dirs": postgresql_dirs(parameters["postgresql_root"], data_dirs),
        "etcd_dirs": etcd_dirs(parameters["etcd_root"], parameters["etcd_data_dirs"], parameters["etc"]),
        "valkey_dirs": valkey_dirs(parameters["valkey_root"], parameters["etc"]),
        "patroni": configured,
        "missing_locales": missing_locales(host_facts.locales(parameters["initdb"])),
        "authorities": digests(read_text(os.path.join(parameters["tls_dir"], "ca.crt"))),
        "secrets": read_text(os.path.join(parameters["etc"], "holdfast/secrets")).split(),
        "recovery": json.loads(read_text(os.path.join(parameters["etc"], "holdfast/recovery.json")) or "{}"),
        "address": host_facts.known_address(
            read_text(os.path.join(parameters["etc"], "holdfast/address")),
            read_text(os.path.join(parameters["etc"], "default/etcd-bootstrap")),
        ),
        "unreached": unreached(parameters["targets"]),
        "postgresql_version": host_facts.known_version(
            read_text(os.path.join(parameters["etc"], "holdfast/cluster.fact"))
        ),
        "postgresql_programs": [name for name in names(SERVERS) if os.path.exists(f"{SERVERS}/{name}/bin/postgres")],
    }


def check_packages(module):
    """End the module with the packages that apt cannot install."""
    try:
        module.exit_json(changed=False, **apt.inspect(**module.params["wanted"]))
    except LookupError as error:
        module.fail_json(msg=f"{error.args[0]}: add a source with the suite by hand and run again")
    except OSError as error:
        module.fail_json(msg=f"Cannot check that the required packages are available: {error}")


def main():
    """Run the module."""
    wall, started = time.time(), time.monotonic()
    module = AnsibleModule(
        argument_spec={
            "paths": {
                "type": "list",
                "elements": "path",
                "default": [
                    "/var/lib/etcd",
                    "/var/lib/postgresql",
                    "/var/lib/valkey",
                    "/var/lib/pgbackrest",
                    "/var/lib/prometheus",
                ],
            },
            "postgresql_root": {"type": "path", "default": "/var/lib/postgresql"},
            "postgresql_data_dirs": {"type": "list", "elements": "path", "default": []},
            "etcd_root": {"type": "path", "default": "/var/lib/etcd"},
            "etcd_data_dirs": {"type": "list", "elements": "path", "default": []},
            "valkey_root": {"type": "path", "default": "/var/lib/valkey"},
            "etc": {"type": "path", "default": "/etc"},
            "tls_dir": {"type": "path", "default": "/etc/ssl/holdfast"},
            "watchdog_device": {"type": "path", "default": watchdog.DEFAULT_DEVICE},
            "initdb": {"type": "raw", "default": []},
            "targets": {"type": "list", "elements": "dict", "default": []},
            "check_packages": {"type": "bool", "default": False},
            "wanted": {"type": "dict"},
        },
        supports_check_mode=True,
    )
    if module.params["wanted"]:
        check_packages(module)
    try:
        result = probe(module.params)
    except OSError as error:
        module.fail_json(msg=f"host_probe: the host could not be looked at: {error}")
    readings = {"wall": wall, "synchronized": synchronized(), "elapsed": time.monotonic() - started}
    module.exit_json(changed=False, time=readings, **result)


if __name__ == "__main__":
    main()
