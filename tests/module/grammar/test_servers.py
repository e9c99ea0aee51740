# SPDX-License-Identifier: Apache-2.0
"""Property: whatever the grammars accept, the real servers read from the rendered files, and the declared logins work."""

from __future__ import annotations

import base64
import contextlib
import json
import os
import pwd
import re
import shutil
import socket
import ssl
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import psycopg
import pytest
import valkey
import yaml
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.scheduling.context import BackupContext
from ansible_collections.holdfast.persistence.plugins.module_utils.backup.storage import offsite
from ansible_collections.holdfast.persistence.plugins.module_utils.etcd.client import EtcdClient, EtcdConnectionOptions
from ansible_collections.holdfast.persistence.plugins.module_utils.pgbackrest import command_options
from ansible_collections.holdfast.persistence.plugins.module_utils.postgresql.sql import quote_identifier
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.connection import Endpoint
from ansible_collections.holdfast.persistence.plugins.module_utils.valkey.host import config_planner, startup_files
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model import role_specs
from ansible_collections.holdfast.persistence.plugins.plugin_utils.model.settings import SYNTAX
from ansible_collections.holdfast.persistence.plugins.plugin_utils.secrets import recovery
from support import plans
from support.random_inventory import ADDRESS, ValueGenerator, draw_variables, list_places
from support.servers.ports import free_ports
from support.servers.postgresql_releases import create_wrappers, unpack
from support.servers.run_module import run_module

# An even seed uses Valkey's replication mode. Six seeds combine both modes with both lengths of the host name.
SEEDS = [2, *(pytest.param(seed, marks=pytest.mark.e2e_full) for seed in (1, *range(3, 7)))]
# PostgreSQL and PgBouncer do not run as root.
USER = "nobody" if os.geteuid() == 0 else pwd.getpwuid(os.geteuid()).pw_name
TOOLS = ("chrony", "keepalived", "pgbackrest", "prometheus-alertmanager")
GROUPS = ("etcd", "postgresql", "balancer", "valkey", "monitoring")
TEMPLATES = {
    "etcd": "etcd.env bootstrap.env drop-in.conf",
    "haproxy": "haproxy.cfg keepalived.conf vip holdfast-vip.service",
    "host": "chrony.conf firewall.nft",
    "monitoring": "alertmanager.yml alerts.yml prometheus.yml valkey-exporter.service",
    "patroni": "config.yml holdfast.conf",
    "pgbackrest": "pgbackrest.conf",
    "pgbouncer": "pgbouncer.ini hba.conf userlist.txt",
    "valkey": "valkey.conf users.acl",
}
# No server reads these from a rendered file. They stay on the controller, or reach a module, an agent or SQL as quoted data.
NOT_RENDERED = r"""
    backup_(dir|drill_probes|jobs|limits|metrics_file|retention) | backup_offsite\.(account|container|ca_file|retention)
    | cluster_(addresses|hosts_down) | etcd_(peer_name|previous_root_passwords) | haproxy_vip_command | host_(package|sysctl|valkey_suite)
    | monitoring_export_dir | patroni_(akka|event_stores|extension|fencing_command|logical_slots|standby_cluster)
    | patroni_databases\.extensions | pgbackrest_repositories\.host | preflight_ | tls_(?!extra_names)
    | valkey_(dead|leaving)_hosts | valkey_instances\.slots | pgbackrest_repositories\.snapshot_path
    | (backup_offsite|pgbackrest_repositories)\.(user|private_key|known_hosts)
"""


class UnsafeDumper(yaml.SafeDumper):
    """Writes strings that look like templates as Ansible Vault returns them: as plain data."""


UnsafeDumper.add_representer(
    str,
    lambda dumper, text: dumper.represent_scalar(
        "!unsafe" if "{" in text else "tag:yaml.org,2002:str", text, style='"'
    ),
)


@dataclass
class Host:
    """The drawn variables of a host, its plan with the secrets revealed, its rendered files, and the servers that run on them."""

    root: Path
    name: str
    given: dict[str, Any]
    plan: dict[str, Any]
    files: dict[str, str]
    stack: contextlib.ExitStack = field(default_factory=contextlib.ExitStack)

    def write(self, name: str, *replacements: tuple[str, str]) -> str:
        """Write a rendered file, with system directories moved below the root directory, and return its path."""
        text = self.files[name]
        for old, new in replacements:
            assert old in text, (name, old)
            text = text.replace(old, new)
        text = re.sub(
            r"/(etc/(pgbouncer|valkey|prometheus/holdfast)|var/(run|lib)/postgresql|var/log/pgbackrest)\b",
            str(self.root),
            text,
        )
        (self.root / name).write_text(text, encoding="utf-8")
        return str(self.root / name)

    def start(self, name: str, *command: Any, **environment: str) -> subprocess.Popen[bytes]:
        """Start a server as USER. It is stopped when the test ends."""
        with (self.root / f"{name}.log").open("w") as log:
            process = subprocess.Popen(command, stdout=log, stderr=log, cwd=self.root, **as_user(environment))
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        return process

    def wait(self, name: str, process: subprocess.Popen[bytes], attempt: Callable[[], Any]) -> Any:
        """Return the first result of a function that connects to a server. Fails with the log if the server exits."""
        deadline = time.monotonic() + 90
        while True:
            try:
                return attempt()
            except (OSError, psycopg.OperationalError, valkey.ConnectionError) as error:
                log = (self.root / f"{name}.log").read_text(errors="replace")
                assert process.poll() is None and time.monotonic() < deadline, f"{error}\n{log[-6000:]}"
                time.sleep(0.1)

    @property
    def tls(self) -> tuple[str, str]:
        """The CA certificate, and a key with its certificate that only the tests read."""
        return self.plan["ca_cert"], str(self.root / "client.pem")


def as_user(environment: dict[str, str]) -> dict[str, Any]:
    return {
        "user": USER if os.geteuid() == 0 else None,
        "env": {"PATH": os.environ["PATH"], "LC_ALL": "C.UTF-8", **environment},
    }


def run(*command: Any, **options: Any) -> str:
    done = subprocess.run(
        command, capture_output=True, text=True, errors="replace", check=False, cwd="/", timeout=90, **options
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


def program(name: str, *packages: str) -> Path:
    return unpack("trixie", *packages) / "run" / name


def render(root: Path, seed: int) -> Host:
    """Draw an inventory, and have Ansible resolve it and render the roles' templates."""
    draw = ValueGenerator(seed, root)
    # Every third name is too long for a certificate.
    name = draw.text("inventory_hostname", "db", "h", "x" + ("." + "a" * 51 if seed % 3 == 2 else ""))
    given = draw_variables(draw)
    ports = [one for one in role_specs.load_defaults() if one.startswith("cluster_port_")]
    given["valkey_instances"][0]["port"], *numbers = free_ports(len(ports) + 1)
    given |= dict(zip(ports, numbers, strict=True))
    given |= {
        "valkey_mode": "cluster" if seed % 2 else "replication",
        "patroni_memory": 256,
        "patroni_watchdog": "automatic",
    }
    secrets = Path(given["cluster_secrets_dir"])
    secrets.mkdir(parents=True)
    for secret in ("valkey_sentinel", "valkey_sentinel_check", "valkey_respread"):
        (secrets / secret).write_text(draw.text(secret) + "\n", encoding="utf-8")
    inventory = root / "inventory.yml"
    content: dict[str, Any] = {"all": {"vars": given, "children": {group: {"hosts": {name: None}} for group in GROUPS}}}
    # keepalived warns if it has no peer.
    content["all"]["children"]["balancer"]["hosts"]["peer"] = {"cluster_address": "198.18.0.12"}
    inventory.write_text(yaml.dump(content, Dumper=UnsafeDumper))
    paths = {
        file: f"{plans.ROOT}/roles/{role}/templates/{file}.j2"
        for role, files in TEMPLATES.items()
        for file in files.split()
    }
    paths |= {} if seed % 2 else {"sentinel.conf": f"{plans.ROOT}/roles/valkey/templates/sentinel.conf.j2"}
    result = {
        "files": {
            file: f"{{{{ lookup('ansible.builtin.template', '{path}', template_vars=more) }}}}"
            for file, path in paths.items()
        },
        "plan": "{{ lookup('holdfast.persistence._secret_value', cluster_plan) }}",
    }
    task = {
        "ansible.builtin.copy": {"dest": f"{root}/result", "content": "{{ result | to_json }}"},
        "vars": {"result": result},
    }
    more = {"port": given["valkey_instances"][0]["port"], "ansible_search_path": [f"{plans.ROOT}/roles/monitoring"]}
    more["may_bootstrap"] = True
    extra = {"certificates": "digest", "more": more, "cluster_secrets_dir": "{{ drawn_secrets_dir }}"}
    (root / "host_vars").mkdir()
    (root / "host_vars" / f"{name}.yml").write_text(yaml.dump({"drawn_secrets_dir": str(secrets)}, Dumper=UnsafeDumper))
    done = plans.play([task], "postgresql", inventory=inventory, **extra)
    assert done.returncode == 0, done.stdout + done.stderr
    rendered = json.loads((root / "result").read_text(encoding="utf-8"))
    return Host(root, name, given, rendered["plan"], rendered["files"])


def install_certificates(host: Host) -> None:
    """Install one self-signed certificate for all services. It has no common name, which etcd's gateway would reject."""
    directory, key = Path(host.plan["tls_dir"]), host.root / "key"
    directory.mkdir(parents=True)
    names = f"subjectAltName=DNS:localhost,IP:127.0.0.1,IP:{ADDRESS}"
    options = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-subj", "/O=test", "-addext", names)
    run("openssl", "req", "-x509", *options, "-keyout", key, "-out", directory / "ca.crt")
    shutil.copy(directory / "ca.crt", directory / "both-ca.crt")
    services = (
        "etcd",
        "etcd-client",
        "haproxy",
        "monitoring",
        "pgbackrest",
        "pgbouncer",
        "postgresql",
        "replicator",
        "rewinder",
        "valkey",
    )
    for path in (*(directory / f"{service}.pem" for service in services), host.root / "client.pem"):
        path.write_text(key.read_text() + (directory / "ca.crt").read_text())
        path.chmod(0o600)
    for path in (host.root, *host.root.rglob("*")) if os.geteuid() == 0 else ():
        if path.name != "client.pem":
            shutil.chown(path, USER)


@pytest.fixture(scope="module", params=SEEDS)
def host(request: pytest.FixtureRequest) -> Iterator[Host]:
    with tempfile.TemporaryDirectory(prefix="hf-") as directory:
        Path(directory).chmod(0o755)
        rendered = render(Path(directory), request.param)
        install_certificates(rendered)
        with rendered.stack:
            yield rendered


@pytest.fixture(scope="module")
def etcd(host: Host) -> subprocess.Popen[bytes]:
    """etcd with authentication. A shell reads the environment files, whose quoting rules systemd shares."""
    script = f'set -ae; . {host.write("etcd.env")}; . {host.write("bootstrap.env")}; env -0 > environment; exec "$0"'
    process = host.start("etcd", "sh", "-c", script, program("etcd", "etcd-server"))
    host.wait("etcd", process, lambda: socket.create_connection((ADDRESS, host.plan["ports"]["etcd_client"])).close())
    options, connection = host.plan["etcd"]["access"], host.plan["etcd"]["connection"]
    login = {key: connection[key] for key in ("endpoints", "ca_cert", "client_cert")}
    run_module("etcd_auth", {**options, **login, "users": [*options["users"], host.given["extra_etcd_user"]]})
    return process


@pytest.fixture(scope="module")
def postgresql(host: Host, etcd: subprocess.Popen[bytes]) -> Callable[..., psycopg.Connection[Any]]:
    """A function that connects to the PostgreSQL that Patroni has created, after the modules have applied the inventory."""
    python, patroni = unpack("trixie", "patroni", "python3-psycopg2", "python3-etcd"), host.plan["patroni"]
    path = host.write(
        "config.yml",
        (host.plan["platform"]["postgresql"]["bin_dir"], str(create_wrappers("trixie", 17, host.root / "programs"))),
        ("'0.0.0.0:", f"'{ADDRESS}:"),
        ("'*:", f"'127.0.0.1,{ADDRESS}:"),
        ("holdfast postgres postgres", f"holdfast {USER} postgres"),
    )
    home = {"PYTHONHOME": f"{python}/usr", "PYTHONPATH": f"{python}/usr/lib/python3/dist-packages"}
    process = host.start("patroni", python / "run/python3", "-m", "patroni", path, **home)
    stop = [
        host.root / "programs/usr/lib/postgresql/17/bin/pg_ctl",
        "stop",
        "--mode=immediate",
        f"--pgdata={patroni['data_dir']}",
    ]
    host.stack.callback(subprocess.run, stop, check=False, capture_output=True, **as_user({}))
    host.stack.callback(process.kill)
    host.wait("patroni", process, lambda: request(host, "/primary"))
    login = {"login_port": host.plan["ports"]["postgresql"], "login_unix_socket": str(host.root)}
    # Replicas join with the passwords that Patroni has set, before any module runs.
    for user, name in (("replicator", "replication"), ("rewinder", "rewind")):
        password = host.given[f"cluster_postgresql_{name}_password"]
        psycopg.connect(
            host=str(host.root), port=login["login_port"], dbname="postgres", user=user, password=password
        ).close()
    script = {"name": "auth", "databases": ["postgres"]} | {
        key: (plans.ROOT / f"roles/patroni/files/{file}.sql").read_text()
        for key, file in (("sql", "pgbouncer"), ("state", "pgbouncer-state"))
    }
    sql = dict.fromkeys(
        patroni["sql_files"], f"CREATE TABLE {quote_identifier(host.given['table_name'])} (id int PRIMARY KEY)"
    )
    objects = {"roles": patroni["roles"], "databases": patroni["databases"], "sql_files": sql, "scripts": [script]}
    run_module("postgresql_objects", {**objects, **login, "keep_settings": patroni["setting_names"]})
    run_module(
        "postgresql_session_defaults",
        {"databases": patroni["database_settings"], "roles": patroni["role_settings"], **login},
    )
    return lambda **options: psycopg.connect(
        **{"host": str(host.root), "port": login["login_port"], "dbname": "postgres", **options}
    )


def request(host: Host, path: str, **options: Any) -> Any:
    context = ssl.create_default_context(cafile=host.tls[0])
    context.load_cert_chain(host.tls[1])
    url = f"https://{ADDRESS}:{host.plan['ports']['patroni']}{path}"
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    with opener.open(urllib.request.Request(url, **options), timeout=30) as response:
        return json.load(response)


def show(connection: psycopg.Connection[Any], names: Any) -> dict[str, Any]:
    return {name: connection.execute("SELECT current_setting(%s)", [name]).fetchall()[0][0] for name in names}


def test_every_option_is_drawn(tmp_path: Path) -> None:
    draw = ValueGenerator(0, tmp_path)
    draw_variables(draw)
    places = {place for place, _grammar in list_places(SYNTAX, "")}
    assert places - draw.drawn == {place for place in places if re.match(NOT_RENDERED, place, re.VERBOSE)}


def test_etcd(host: Host, etcd: subprocess.Popen[bytes]) -> None:
    environment = dict(
        line.split("=", 1) for line in (host.root / "environment").read_bytes().decode().split("\0") if line
    )
    assert host.given["etcd_extra_environment"].items() <= environment.items()
    assert Path(host.given["etcd_data_dir"], "member").is_dir()
    user = host.given["extra_etcd_user"]
    connection = EtcdConnectionOptions(
        (host.plan["etcd"]["client_url"],), *host.tls, username=user["name"], password=user["password"]
    )
    key = base64.b64encode(f"{user['permissions'][0]['prefix']}key".encode()).decode()
    client = EtcdClient(connection)
    client.log_in()
    assert "header" in client.send_request("/v3/kv/put", {"key": key, "value": key})


def test_patroni_and_postgresql(host: Host, postgresql: Callable[..., psycopg.Connection[Any]]) -> None:
    given = host.given
    status = request(host, "/patroni")
    assert (status["patroni"]["scope"], status["patroni"]["name"], status["tags"]) == (
        given["cluster_name"],
        host.name,
        given["patroni_tags"],
    )
    login = {
        "Authorization": "Basic "
        + base64.b64encode(f"holdfast:{given['cluster_patroni_password']}".encode("latin-1")).decode()
    }
    assert (
        given["patroni_dynamic_config"].items()
        <= request(host, "/config", method="PATCH", data=b'{"x": 1}', headers=login).items()
    )
    with postgresql(user="postgres") as connection:
        parameters = {**given["patroni_parameters"], **given["patroni_host_parameters"]}
        assert show(connection, parameters) == parameters
        for view in ("pg_hba_file_rules", "pg_file_settings"):
            assert connection.execute(f"SELECT * FROM {view} WHERE error IS NOT NULL").fetchall() == []
    # Patroni logs and omits a parameter whose value is invalid.
    assert "Removing" not in (host.root / "patroni.log").read_text()
    postgresql(user="replicator", password=given["cluster_postgresql_replication_password"]).close()
    recovered = recovery.extract_secrets(
        {"/etc/patroni/config.yml": host.files["config.yml"], "/etc/pgbouncer/userlist.txt": host.files["userlist.txt"]}
    )
    assert recovered == {name: given[f"cluster_{name}_password"] for name in recovered}


def test_pgbouncer(host: Host, postgresql: Callable[..., psycopg.Connection[Any]]) -> None:
    given, ports = host.given, host.plan["ports"]
    (alias,), user, database = given["pgbouncer_databases"], given["patroni_users"][0], given["patroni_databases"][0]
    with postgresql(user="postgres", autocommit=True) as connection:
        connection.execute(f"CREATE DATABASE {quote_identifier(alias['database'])}".encode())
    for name in ("hba.conf", "userlist.txt"):
        host.write(name)
    direct = (f"port={ports['haproxy_read_write']}", f"port={ports['postgresql']}")
    path = host.write("pgbouncer.ini", direct, ("[pgbouncer]\n", "[pgbouncer]\nunix_socket_dir =\n"))
    process = host.start("pgbouncer", program("pgbouncer", "pgbouncer"), path)
    host.wait("pgbouncer", process, lambda: socket.create_connection(("127.0.0.1", ports["pgbouncer"])).close())
    pooled = {
        "host": "127.0.0.1",
        "port": ports["pgbouncer"],
        "sslmode": "require",
        "autocommit": True,
        "connect_timeout": 20,
    }
    pooled |= {"sslcert": host.tls[1], "sslkey": host.tls[1]}
    postgresql(
        **pooled, dbname="pgbouncer", user="pgbouncer_console", password=given["cluster_pgbouncer_console_password"]
    ).close()
    login = {**pooled, "user": user["name"], "password": user["password"]}
    with postgresql(**login, dbname=alias["name"]) as connection:
        assert connection.execute("SELECT current_user, current_database()").fetchall() == [
            (user["name"], alias["database"])
        ]
    with postgresql(**login, dbname=f"{database['name']}_session") as connection:
        settings = {**database["settings"], **user["settings"], **user["database_settings"][database["name"]]}
        assert show(connection, settings) == settings
        query = "SELECT reloptions FROM pg_class WHERE relname = %s"
        assert connection.execute(query, [given["table_name"]]).fetchall() == [(["fillfactor=70"],)]
    assert not re.search(r" (WARNING|ERROR) ", (host.root / "pgbouncer.log").read_text())


def test_pgbackrest(host: Host, postgresql: Callable[..., psycopg.Connection[Any]]) -> None:
    command = (program("pgbackrest", *TOOLS), f"--stanza={host.plan['name']}")
    assert "WARN" not in run(*command, f"--config={host.write('pgbackrest.conf')}", "--repo=1", "info", **as_user({}))
    stores = ((line, "") for line in re.findall(r"(?m)^repo[23]-.*\n", host.files["pgbackrest.conf"]))
    run(
        *command,
        f"--config={host.write('pgbackrest.conf', *stores)}",
        "--pg1-user=postgres",
        "stanza-create",
        **as_user({}),
    )
    # clone.yml and disaster_recovery.yml pass the same values in the environment, and must be able to decrypt the repository.
    repository = host.given["pgbackrest_repositories"][0]
    assert "no valid backups" in run(
        *command, "info", **as_user(command_options.build_repository_env_vars([{**repository, "number": 1}]))
    )
    # The server authorizes the common name in a client's certificate.
    (common_name,) = re.findall(r"tls-server-auth=(.*)=", host.files["pgbackrest.conf"])
    assert len(common_name) <= 64
    recovered = recovery.extract_secrets({"/etc/pgbackrest.conf": host.files["pgbackrest.conf"]})
    assert recovered[f"pgbackrest_{repository['name']}"] == repository["passphrase"]


def test_valkey_and_sentinel(host: Host) -> None:
    given, plan = host.given, host.plan["valkey"]
    (instance,), password = given["valkey_instances"], given["cluster_valkey_replication_password"]
    options = {"memory": 1 << 32, "fraction": 0.5, "directory": str(host.root), "version": "8.1"}
    (template,) = config_planner.build_instance_templates(
        [{**instance, "maxmemory": str(instance["maxmemory"])}],
        host.files["valkey.conf"],
        plan["settings"],
        ("replication", password),
        **options,
    )
    desired, port = template.render("8.1"), instance["port"]
    host.files |= {"instance.conf": desired.text, "users.acl": re.sub(r"\{since.*?}", "", host.files["users.acl"])}
    host.write("users.acl")
    path = host.write(
        "instance.conf", (f"/run/valkey-{port}", str(host.root)), (f"/var/lib/valkey/{port}", str(host.root))
    )
    process = host.start("valkey", program("valkey-server", "valkey-server"), path)

    def log_in(port: int, user: str, password: str) -> Any:
        client = valkey.Valkey(
            "127.0.0.1", port, username=user, password=password, ssl=True, ssl_ca_certs=host.tls[0], lib_name=None
        )
        client.connection_pool.get_connection("PING").disconnect()
        return client

    host.wait("valkey", process, lambda: socket.create_connection(("127.0.0.1", port)).close())
    live = log_in(port, "admin", given["cluster_valkey_admin_password"]).config_get("*")
    expected = {"primaryauth": password, **given["valkey_settings"], **instance["settings"]}
    expected |= {"availability-zone": given["cluster_zone"]} if plan["mode"] == "cluster" else {}
    assert {name: live[name] for name in expected} == {
        name: text.replace("{port}", str(port)) for name, text in expected.items()
    }
    assert {name: desired.settings[name] for name in expected} == {name: live[name] for name in expected}
    assert recovery.extract_secrets({f"/etc/valkey/valkey-{port}.conf": desired.text}) == {
        "valkey_replication": password
    }
    users = [user["name"] for user in plan["acl"]]
    assert len(recovery.extract_secrets({"/etc/valkey/users.acl": host.files["users.acl"]}, users)) == len(users)
    for user in plan["acl"]:
        for one in user["passwords"]:
            log_in(port, user["name"], one)
    if plan["mode"] == "replication":
        node, own = Endpoint("127.0.0.1", port), host.plan["ports"]["valkey_sentinel"]
        state = f"sentinel monitor {given['cluster_name']} 127.0.0.1 {port} 0\n"
        host.files["sentinel.conf"] = startup_files.render_sentinel_config(
            host.files["sentinel.conf"], state, given["cluster_name"], [node], node
        )
        (host.root / "sentinel-users.acl").write_text("user default on nopass &* +@all\n")
        path = host.write("sentinel.conf", ("/run/sentinel-holdfast", str(host.root)))
        Path(path).chmod(0o666)
        process = host.start("sentinel", program("valkey-server", "valkey-server"), path, "--sentinel")
        sentinel = host.wait("sentinel", process, lambda: log_in(own, "default", "any"))

        def require_login() -> None:
            # Sentinel learns the run ID from INFO, which requires a login.
            if not sentinel.sentinel_master(given["cluster_name"])["runid"]:
                raise ConnectionError("Sentinel has not logged in")

        host.wait("sentinel", process, require_login)


def test_haproxy_and_keepalived(host: Host) -> None:
    (host.root / "sentinel.map").write_text("password x\n")
    scripts = ("lua-load /etc/haproxy", f"lua-load {plans.ROOT}/roles/haproxy/files")
    maps = [("/etc/haproxy/sentinel.map", f"{host.root}/sentinel.map")] if "sentinel.conf" in host.files else []
    path = host.write("haproxy.cfg", scripts, ("    user haproxy\n    group haproxy\n", ""), *maps)
    run(program("haproxy", "haproxy"), "-c", "-f", path)
    run("bash", "-n", host.write("vip"))
    path = host.write(
        "keepalived.conf",
        ("include /run/keepalived-interface.conf", "$VIP_INTERFACE=eth0"),
    )
    # keepalived reads its build options from /etc.
    shutil.copytree(unpack("trixie", *TOOLS) / "etc/keepalived", host.root / "etc/keepalived")
    Path(shutil.copy(host.root / "vip", host.root / "etc/keepalived")).chmod(0o755)
    shutil.copy("/etc/passwd", host.root / "etc")
    script = f'ip link add eth0 type veth peer eth1 && mount --bind {host.root}/etc /etc && exec "$0" --config-test --use-file={path}'
    run("unshare", "--map-root-user", "--mount", "--net", "sh", "-c", script, program("keepalived", *TOOLS))


def test_firewall_and_time(host: Host) -> None:
    run("unshare", "--map-root-user", "--net", program("nft", "nftables"), "--file", host.write("firewall.nft"))
    printed = run(program("chronyd", *TOOLS), "-p", "-f", host.write("chrony.conf"))
    assert f"server {host.given['host_time_servers'][0]} iburst" in printed


def test_prometheus_and_alertmanager(host: Host) -> None:
    host.write("alerts.yml")
    run(program("promtool", "prometheus", "promtool"), "check", "config", host.write("prometheus.yml"))
    run(program("amtool", *TOOLS), "check-config", host.write("alertmanager.yml"))


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="systemd is not installed")
def test_systemd(host: Host) -> None:
    for name in ("drop-in.conf", "holdfast.conf"):
        host.files[f"{name}.service"] = f"[Service]\nExecStart=/bin/true\n{host.files[name]}"
    exporter = host.write("valkey-exporter.service", ("/usr/bin/prometheus-redis-exporter", "/bin/true"))
    units = [exporter, *map(host.write, ("drop-in.conf.service", "holdfast.conf.service", "holdfast-vip.service"))]
    assert [line for line in run("systemd-analyze", "verify", *units).splitlines() if str(host.root) in line] == []
    (check,) = re.findall(r"ExecStartPre=\+/bin/sh -c '(.*)'\n", host.files["drop-in.conf"])
    run("sh", "-n", "-c", check)


def test_rclone(host: Host) -> None:
    (declared,) = host.given["backup_offsite"]
    target = offsite.OffsiteTarget(BackupContext({"cluster": host.plan["name"], "user": ""}), declared)
    assert target.run_rclone("listremotes").split() == ["base:", "store:"]
    obscured = target._environment["RCLONE_CONFIG_STORE_PASSWORD"]
    # The value is random, and may start with a hyphen.
    revealed = subprocess.check_output(["rclone", "reveal", "--", obscured], encoding="utf-8")
    assert revealed == declared["crypt_password"] + "\n"
