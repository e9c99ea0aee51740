#!/usr/bin/python
# Copyright: the holdfast.persistence authors
# Apache License 2.0 (see LICENSE) or, at your option,
# GNU General Public License v3.0+ (see LICENSES/GPL-3.0-or-later.txt)
# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Gather host facts for the preflight checks.

plugin_utils/model/facts.py defines the fields of the result. `secrets`, `address` and `postgresql_version` are what site.yml last
recorded, and `secrets` has names only. `recovery` is the saved state of an unfinished disaster recovery.
"""

from __future__ import annotations

DOCUMENTATION = r"""
module: _host_probe
short_description: Gather the host facts needed for a deployment
author: The holdfast.persistence authors (@holdfast)
description:
  - Works on an unconfigured host and makes no changes.
  - Requires root privileges to identify listening processes and read data directories.
options:
  paths:
    description: Paths whose file system usage is reported. For a missing path, the nearest existing parent is used.
    type: list
    elements: path
    default: []
  postgresql_data_dirs:
    description: Additional PostgreSQL data directories. Their file system usage is also reported.
    type: list
    elements: path
    default: []
  etcd_data_dirs:
    description: Additional etcd data directories. Their file system usage is also reported.
    type: list
    elements: path
    default: []
  tls_dir:
    description: Directory containing the host's certificates.
    type: path
    default: /etc/ssl/holdfast
  watchdog_device:
    description: The watchdog device to inspect.
    type: path
    default: /dev/watchdog
  initdb:
    description: C(initdb) options in the format used by the C(patroni) role. Any locales they specify are checked for availability.
    type: raw
    default: []
  targets:
    description:
      - TCP ports to probe, each with V(host), V(address) and V(port). A port that refuses the connection is considered reachable.
      - On hosts in the C(monitoring) group, the action plugin sets this to the Prometheus scrape targets.
    type: list
    elements: dict
    default: []
  check_addresses:
    description: Whether the action plugin sets O(claims) from the inventory.
    type: bool
    default: false
  claims:
    description:
      - The addresses that the host will use, with the keys V(address) (its cluster address), V(vip), V(interface) (of the virtual IP)
        and V(peers) (the addresses of the other load balancers).
      - For a floating IP, V(port) is a TCP port to which the module connects, because ARP does not show who has the address.
    type: dict
  check_packages:
    description: Whether to check that APT can install any required packages that are missing.
    type: bool
    default: false
  wanted:
    description:
      - Set by the action plugin if O(check_packages) is enabled. Contains C(packages), C(release), C(suite), C(suite_packages) and
        C(source).
      - If this option is set, the module returns only C(unavailable) and C(candidates). On a package source error, it returns
        only C(source_error).
    type: dict
"""

EXAMPLES = r"""
# Private module.
"""

import contextlib
import ctypes
import glob
import ipaddress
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

from ..module_utils.host import facts
from ..module_utils.host.apt import probe as apt
from ..module_utils.host.apt import versions
from ..module_utils.host.apt.source_files import PACKAGE_SOURCE
from ..module_utils.host.files import mounts
from ..module_utils.host.kernel import neighbors, watchdog
from ..module_utils.host.process import run_to_completion
from ..module_utils.host.tls.ca import compute_fingerprints

_MIB = 1024 * 1024
ETC = "/etc"
DATA_ROOT = "/var/lib"
HANDSHAKE_SECONDS = 3
PARALLEL_HANDSHAKES = 64


MARKERS = (
    *("holdfast/firewall.nft", "sysctl.d/60-holdfast.conf", "holdfast/web.yml"),
    *("systemd/system/prometheus*.service.d/holdfast.conf", "systemd/system/valkey-exporter-*.service"),
)
# For each configuration file, a line that the packaged file does not have, and the drop-ins that show that the service is ours.
IN_USE = {
    "haproxy/haproxy.cfg": (r"^[ \t]*bind\s", ("haproxy.service.d/sandbox.conf", "pgbouncer.service.d/holdfast.conf")),
    "pgbouncer/pgbouncer.ini": (r"^[^;#\n]*\b(host|dbname)=", ("pgbouncer.service.d/holdfast.conf",)),
    "prometheus/prometheus.yml": (
        r"^[ -]*job_name:(?!\W*(prometheus|node)\W*$)",
        ("prometheus.service.d/holdfast.conf",),
    ),
}
# Matches the collection's policy and the one left behind by an interrupted package installation.
OWN_POLICY = re.compile(r"#!/bin/sh\n(# Managed by Ansible \(holdfast|exit 101\n\Z)")
COMPARE_RULES = "/usr/local/lib/holdfast/firewall-stands"
# sys/timex.h
_STA_UNSYNC = 0x0040
_TIMEX_STATUS_OFFSET = 5 * ctypes.sizeof(ctypes.c_long)
_TIMEX_SIZE = 512  # larger than struct timex on any architecture

# linux/netlink.h, linux/rtnetlink.h
_NETLINK_ROUTE = 0
_RTM_GETADDR = 22
_NLM_F_REQUEST_DUMP = 0x0301


def read_text(path):
    """Read a text file. The result is empty if the file is missing or inaccessible."""
    return read_bytes(path).decode("utf-8", "replace")


def read_config(name):
    """Read a text file in /etc, which may be missing."""
    return read_text(os.path.join(ETC, name))


def read_bytes(path):
    """Read a binary file. The result is empty if the file is missing or inaccessible."""
    try:
        with open(path, "rb") as stream:
            return stream.read()
    except (FileNotFoundError, NotADirectoryError, PermissionError, ProcessLookupError):
        return b""


def list_directory(path):
    """Return the sorted entries of a directory, or an empty list if it does not exist."""
    try:
        return sorted(os.listdir(path))
    except (FileNotFoundError, NotADirectoryError, PermissionError, ProcessLookupError):
        return []


def list_subdirectories(path):
    """Return the paths of the immediate subdirectories."""
    return [full for full in (os.path.join(path, name) for name in list_directory(path)) if os.path.isdir(full)]


def read_link(path):
    """Return a symlink's target, or an empty string if the link is missing or inaccessible."""
    try:
        return os.readlink(path)
    except (FileNotFoundError, PermissionError, ProcessLookupError):
        return ""


def detect_container():
    """Return the container type recorded by systemd or the runtime, or an empty string outside a container."""
    kind = read_text("/run/systemd/container").strip()
    if kind:
        return kind
    for entry in read_bytes("/proc/1/environ").split(b"\0"):
        if entry.startswith(b"container="):
            return entry.partition(b"=")[2].decode("utf-8", "replace")
    if os.path.exists("/.dockerenv"):
        return "docker"
    return "podman" if os.path.exists("/run/.containerenv") else ""


def is_clock_synchronized():
    """Return whether the kernel clock is synchronized, or None if the status is unavailable.

    adjtimex(2) is read-only when the `modes` field is 0.
    """
    buffer = ctypes.create_string_buffer(_TIMEX_SIZE)
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.adjtimex(buffer) < 0:
        return None
    (status,) = struct.unpack_from("=i", buffer, _TIMEX_STATUS_OFFSET)
    return not status & _STA_UNSYNC


def list_interfaces():
    """Return the host's addresses, excluding loopback and link-local addresses."""
    found = []
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_ROUTE) as netlink:
        netlink.settimeout(5)
        netlink.send(struct.pack("=IHHIIB3x", 20, _RTM_GETADDR, _NLM_F_REQUEST_DUMP, 1, 0, socket.AF_UNSPEC))
        last = False
        while not last:
            addresses, last = facts.parse_interface_addresses(netlink.recv(65536))
            found += addresses
    return [
        {"name": socket.if_indextoname(index), "address": address, "prefix": prefix}
        for index, address, prefix in found
        if not address.startswith(("127.", "fe80:")) and address != "::1"
    ]


def list_listening_sockets():
    """Return the listening sockets with their processes."""
    sockets = [
        item for table in ("tcp", "tcp6") for item in facts.parse_listening_sockets(read_text("/proc/net/" + table))
    ]
    owners = find_socket_owners({inode for _port, _address, inode in sockets})
    found = []
    for port, address, inode in sorted(sockets):
        pid = owners.get(inode)
        found.append(
            {
                "port": port,
                "address": address,
                "process": read_text(f"/proc/{pid}/comm").strip() if pid else "",
                "directory": read_link(f"/proc/{pid}/cwd") if pid else "",
            }
        )
    return found


def find_connection_error(target):
    """Return the connection error for a port, if any. A refused connection is expected before deployment and is ignored."""
    try:
        socket.create_connection((target["address"], target["port"]), HANDSHAKE_SECONDS).close()
    except ConnectionRefusedError:
        return ""
    except OSError as error:
        return error.strerror or str(error)
    return ""


def find_unreachable_targets(targets):
    """Return the unreachable targets, each with a reason."""
    with ThreadPoolExecutor(PARALLEL_HANDSHAKES) as workers:
        reasons = workers.map(find_connection_error, targets)
    return [{**target, "reason": reason} for target, reason in zip(targets, reasons, strict=True) if reason]


def find_conflicting_macs(address, peers, near, interface=""):
    """Return the MAC addresses that answer for an address but for none of the peers. Raises OSError.

    The query is sent on `interface` or, by default, on the one that has the address `near`.
    """
    wanted = ipaddress.ip_address(address)
    for item in list_interfaces():
        own = ipaddress.ip_interface(f"{item['address']}/{item['prefix']}")
        if own.version == wanted.version and (item["name"] == interface or (not interface and item["address"] == near)):
            peers = [peer for peer in peers if ipaddress.ip_address(peer).version == wanted.version]
            owners = neighbors.find_macs_answering_for_ips(item["name"], str(own), [address, *peers])
            return sorted(set(owners[address]).difference(*(owners[peer] for peer in peers)))
    return []


def find_resource_conflicts(claims):
    """Return who else uses the addresses and services that the host claims.

    address, vip: the MAC addresses of other machines that answer for them, except peers. vip_accepts: the floating IP accepts connections.
    keepalived: `managed` or `foreign`, if configured. own: the host's MAC addresses. error: why the network could not be queried.
    foreign: the files in which someone else has configured HAProxy, PgBouncer or Prometheus.
    """
    if not claims:
        return {}
    address, vip, config = claims["address"], claims["vip"], read_config("keepalived/keepalived.conf")
    found = {
        "own": sorted({read_text(path).strip() for path in glob.glob("/sys/class/net/*/address")}),
        "keepalived": config.strip() and ("managed" if "/etc/keepalived/vip check" in config else "foreign"),
        "foreign": [
            file
            for file, (line, drop_ins) in IN_USE.items()
            if not any(os.path.exists(os.path.join(ETC, "systemd/system", one)) for one in drop_ins)
            and re.search(line, read_config(file), re.MULTILINE)
        ],
    }
    # A load balancer that was just deleted from the inventory is still a peer. Those of a copied and renumbered host are not.
    listed = re.search(rf"unicast_src_ip {re.escape(address)}\s+unicast_peer {{([^}}]*)", config)
    former = re.findall(r"^\s*([0-9a-fA-F]*[.:][0-9a-fA-F.:]+)", listed[1], re.MULTILINE) if listed else []
    try:
        if read_config("holdfast/address").strip() != address:
            found["address"] = find_conflicting_macs(address, [], address)
        if vip:
            found["vip"] = find_conflicting_macs(vip, [*claims["peers"], *former], address, claims["interface"])
    except OSError as error:
        found["error"] = error.strerror or str(error)
    if claims.get("port") and found["keepalived"] != "managed":
        with contextlib.suppress(OSError), socket.create_connection((vip, claims["port"]), 1):
            found["vip_accepts"] = True
    return found


def find_socket_owners(inodes):
    """Return the first process that holds each of the sockets, by inode."""
    owners = {}
    for pid in sorted((name for name in list_directory("/proc") if name.isdigit()), key=int):
        for descriptor in list_directory(f"/proc/{pid}/fd"):
            target = read_link(f"/proc/{pid}/fd/{descriptor}")
            if target.startswith("socket:["):
                inode = int(target[8:-1])
                if inode in inodes:
                    owners.setdefault(inode, int(pid))
    return owners


def measure_disk_space(path):
    """Measure the file system of a path or of its nearest existing parent."""
    existing = path
    while not os.path.exists(existing):
        existing = os.path.dirname(existing)
    usage = os.statvfs(existing)
    return {
        "path": path,
        "mount": mounts.find_mount_point(path),
        "free_mib": usage.f_bavail * usage.f_frsize // _MIB,
        "size_mib": usage.f_blocks * usage.f_frsize // _MIB,
        "read_only": bool(usage.f_flag & os.ST_RDONLY),
    }


def inspect_postgresql_dirs(root, more):
    """Describe the directories two levels below `root` and the additional ones in `more`."""
    paths = [path for version in list_subdirectories(root) for path in list_subdirectories(version)]
    return [
        {
            "path": path,
            "version": read_text(os.path.join(path, "PG_VERSION")).strip(),
            "system_identifier": facts.parse_system_identifier(read_bytes(os.path.join(path, "global/pg_control"))),
            "empty": not list_directory(path),
            "real": os.path.realpath(path),
            "mount": os.path.ismount(os.path.realpath(path)),
            "wal": os.path.realpath(f"{path}/pg_wal") if os.path.exists(f"{path}/pg_wal") else "",
        }
        for path in dict.fromkeys([*paths, *filter(os.path.isdir, more)])
    ]


def find_missing_locales(wanted):
    """Return the requested locales that are not available in the host's C library."""
    before = locale.setlocale(locale.LC_ALL)
    missing = []
    for name in wanted:
        try:
            locale.setlocale(locale.LC_ALL, name)
        except locale.Error:
            missing.append(name)
    locale.setlocale(locale.LC_ALL, before)
    return missing


def inspect_etcd_dirs(root, more):
    """Describe the subdirectories of `root`, the directories in `more`, and etcd's configured data directory."""
    settings = facts.parse_environment_file(read_config("default/etcd"))
    settings.update(facts.parse_environment_file(read_config("default/etcd-bootstrap")))
    # Fall back to the default in Debian's unit file.
    configured = settings.get("ETCD_DATA_DIR") or os.path.join(root, "default")
    return [
        {
            "path": path,
            "populated": bool(list_directory(os.path.join(path, "member"))),
            "configured": path == configured,
            "owner": settings.get("ETCD_INITIAL_CLUSTER_TOKEN", "") if path == configured else "",
        }
        for path in dict.fromkeys([*list_subdirectories(root), *filter(os.path.isdir, [*more, configured])])
    ]


def inspect_valkey_dirs(root):
    """Describe the subdirectories of `root` and the instances configured to use them."""
    directory = os.path.join(ETC, "valkey")
    owners = {}
    for name in list_directory(directory):
        if name.endswith(".conf"):
            settings = facts.parse_valkey_config(text := read_text(os.path.join(directory, name)))
            if settings["dir"]:
                alone = "replication" if "\n# valkey_mode: replication" in text else "single"
                owners[settings["dir"]] = "cluster" if settings["cluster"] else alone
    return [
        {
            "path": path,
            "populated": bool(list_directory(path)),
            "configured": path in owners,
            "owner": owners.get(path, ""),
        }
        for path in list_subdirectories(root)
    ]


def read_patroni_settings():
    """Return the Patroni settings and the resolved path of the data directory."""
    settings = facts.parse_patroni_config(read_config("patroni/config.yml"))
    return {**settings, "real_dir": os.path.realpath(settings["data_dir"]) if settings["data_dir"] else ""}


def read_cgroup_memory_limit():
    """Return the cgroup memory limit, or an empty string if there is none."""
    return read_text("/sys/fs/cgroup/memory.max") or read_text("/sys/fs/cgroup/memory/memory.limit_in_bytes")


def find_user_id(name):
    """Return the ID of a user, or None if there is no such user."""
    try:
        return pwd.getpwnam(name).pw_uid
    except KeyError:
        return None


def inspect_managed_resources(tls_dir, watchdog_device):
    """Return the state of the resources managed by the roles, which use it to skip unnecessary tasks.

    files: those that show that the host and monitoring roles have run. closed_ports: the internal ports stay closed without host_firewall.
    """
    key, policy = os.path.join(tls_dir, "pgbouncer.pem"), read_text("/usr/sbin/policy-rc.d")
    owner = os.stat(key).st_uid if os.path.exists(key) else -1
    status = read_text("/var/lib/dpkg/status")
    rules = read_config("holdfast/firewall.nft")
    drop_in = read_config("systemd/system/pgbouncer.service.d/holdfast.conf")
    packages = facts.parse_installed_packages(status)
    return {
        "packages": list(packages),
        "versions": versions.parse_component_versions(packages),
        "package_source": read_text(PACKAGE_SOURCE),
        "dpkg_interrupted": facts.is_dpkg_interrupted(status, list_directory("/var/lib/dpkg/updates")),
        "users": [name for name in ("pgbouncer", "holdfast-backup") if find_user_id(name) is not None],
        "files": sorted(path for pattern in MARKERS for path in glob.glob(os.path.join(ETC, pattern))),
        "pgbouncer_user": next((name for name in ("postgres", "pgbouncer") if find_user_id(name) == owner), ""),
        "has_single_pgbouncer": bool(drop_in) and "PGBOUNCER_PROCESSES" not in drop_in,
        "closed_ports": "policy accept" in rules or "stay closed without host_firewall" in rules,
        # The unit stays active if someone changes the rules in the kernel.
        "rules_drifted": bool(rules)
        and os.path.exists(COMPARE_RULES)
        and run_to_completion([COMPARE_RULES]).returncode != 0,
        "foreign_policy": bool(policy) and not OWN_POLICY.match(policy),
        "watchdog": watchdog.inspect_watchdog(watchdog_device),
        "tuning": json.loads(read_config("holdfast/tuning.json") or "{}"),
    }


def gather_facts(parameters):
    """Gather all facts except the clock readings."""
    configured = read_patroni_settings()
    data_dirs = [*parameters["postgresql_data_dirs"], *filter(None, [configured["data_dir"]])]
    measured = [*parameters["paths"], *data_dirs, *parameters["etcd_data_dirs"]]
    # A major version or an instance may be on a separate file system.
    measured += [
        path for name in ("postgresql", "etcd", "valkey") for path in list_subdirectories(f"{DATA_ROOT}/{name}")
    ]
    return {
        "os": facts.parse_os_release(read_text("/etc/os-release")),
        "architecture": platform.machine(),
        "python": platform.python_version(),
        "memory_mib": facts.parse_memory_mib(read_text("/proc/meminfo"), read_cgroup_memory_limit()),
        "memory_total_mib": facts.parse_memory_mib(read_text("/proc/meminfo"), ""),
        "cpus_total": os.cpu_count(),
        "managed": inspect_managed_resources(parameters["tls_dir"], parameters["watchdog_device"]),
        "systemd": read_text("/proc/1/comm").strip() == "systemd",
        "container": detect_container(),
        "interfaces": list_interfaces(),
        "listeners": list_listening_sockets(),
        "filesystems": [measure_disk_space(path) for path in dict.fromkeys(measured)],
        "postgresql_dirs": inspect_postgresql_dirs(f"{DATA_ROOT}/postgresql", data_dirs),
        "etcd_dirs": inspect_etcd_dirs(f"{DATA_ROOT}/etcd", parameters["etcd_data_dirs"]),
        "valkey_dirs": inspect_valkey_dirs(f"{DATA_ROOT}/valkey"),
        "patroni": configured,
        "missing_locales": find_missing_locales(facts.list_initdb_locales(parameters["initdb"])),
        "authorities": compute_fingerprints(read_text(os.path.join(parameters["tls_dir"], "ca.crt"))),
        "secrets": read_config("holdfast/secrets").split(),
        "recovery": json.loads(read_config("holdfast/recovery.json") or "{}"),
        "address": facts.parse_saved_host_address(
            read_config("holdfast/address"), read_config("default/etcd-bootstrap")
        ),
        "unreached": find_unreachable_targets(parameters["targets"]),
        "postgresql_version": facts.parse_saved_postgresql_major(read_config("holdfast/cluster.fact")),
    }


def report_unavailable_packages(module):
    """Exit the module, reporting the packages that apt cannot install."""
    try:
        module.exit_json(changed=False, **apt.check_package_availability(**module.params["wanted"]))
    except LookupError as error:
        module.fail_json(msg=f"{error.args[0]}. Add the APT repository manually and rerun the playbook.")
    except OSError as error:
        module.fail_json(msg=f"Cannot check that the required packages are available: {error}")


def main():
    """Run the module."""
    wall, started = time.time(), time.monotonic()
    module = AnsibleModule(
        argument_spec={
            "paths": {"type": "list", "elements": "path", "default": []},
            "postgresql_data_dirs": {"type": "list", "elements": "path", "default": []},
            "etcd_data_dirs": {"type": "list", "elements": "path", "default": []},
            "tls_dir": {"type": "path", "default": "/etc/ssl/holdfast"},
            "watchdog_device": {"type": "path", "default": watchdog.DEFAULT_DEVICE},
            "initdb": {"type": "raw", "default": []},
            "targets": {"type": "list", "elements": "dict", "default": []},
            "check_addresses": {"type": "bool", "default": False},
            "claims": {"type": "dict"},
            "check_packages": {"type": "bool", "default": False},
            "wanted": {"type": "dict"},
        },
        supports_check_mode=True,
    )
    if module.params["wanted"]:
        report_unavailable_packages(module)
    try:
        # Waiting for answers from the network takes longer than everything else.
        with ThreadPoolExecutor(1) as worker:
            claims = worker.submit(find_resource_conflicts, module.params["claims"])
            result = {**gather_facts(module.params), "claims": claims.result()}
    except OSError as error:
        module.fail_json(msg=f"Cannot inspect the host: {error}.")
    readings = {"wall": wall, "synchronized": is_clock_synchronized(), "elapsed": time.monotonic() - started}
    module.exit_json(changed=False, time=readings, **result)


if __name__ == "__main__":
    main()
