# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Connection settings of an application as its language's drivers take them, each a file. No I/O.

Timeouts and keepalives are those of docs/guarantees.md: who waits for an answer learns by them alone that the virtual address has moved.
What each driver takes was seen by running it (docs/drivers.md, `make e2e-full SELECT=endpoints`).
"""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Callable, Mapping
from typing import Any
from urllib.parse import quote, urlencode

from .access import Application, Postgresql, Stream, Valkey, pools
from .akka import hocon
from .stores import DAEMON_CONNECTIONS

CA, CERTIFICATE, KEY, KEY_DER = "ca.crt", "client.crt", "client.key", "client.der"
# Every name that files() may give.
FILES = (
    "akka.conf",
    "application.properties",
    "appsettings.json",
    "debezium.json",
    "environment",
    "persistence.mjs",
    "persistence.py",
    "persistence.rb",
    "pg_service.conf",
)
# Longer than clients wait in a planned switchover.
CONNECT_SECONDS = 10
KEEPALIVE = {"idle": 5, "interval": 2, "count": 3}
# How long a client of Valkey waits for an answer before it asks who leads now. Without that it waits until a server that hangs, or whose
# host is silent, is back (docs/benchmarks/valkey.md).
VALKEY_SECONDS = 5
# iovalkey's own 16 are used up before a replica leads.
VALKEY_TRIES = 64
# The same timeout in replication mode, where it must outlast a switchover and a failover.
QUEUE_SECONDS = 20
NOTE = "Written by endpoints.yml, which replaces it."

Renderer = Callable[[Application], dict[str, str]]


def files(application: Application) -> dict[str, str]:
    """Return the content of each file of the application's folder, by name; certificates are copied beside them."""
    found = {"environment": _environment(application)}
    if application.postgresql:
        found["pg_service.conf"] = _services(application, application.postgresql)
    if application.actors and application.postgresql:
        database = str(application.actors.journal["database"])
        found["akka.conf"] = hocon(application.actors, npgsql(application, application.postgresql, database))
    if application.stream and application.postgresql:
        found["debezium.json"] = _debezium(application, application.postgresql, application.stream)
    return {**found, **_LANGUAGES.get(application.language, _nothing)(application)}


def _debezium(application: Application, postgresql: Postgresql, stream: Stream) -> str:
    """Return the body of Kafka Connect's POST /connectors. Source: Debezium's manual, "PostgreSQL connector properties"."""
    config = {
        "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
        "topic.prefix": application.name,
        "database.hostname": _bracketed(postgresql.hosts[0]),
        "database.port": str(postgresql.port),
        "database.dbname": postgresql.databases[0],
        "database.user": postgresql.user,
        "database.password": postgresql.password,
        "database.sslmode": "verify-full",
        "database.sslrootcert": application.file(CA),
        "database.sslcert": application.file(CERTIFICATE),
        "database.sslkey": application.file(KEY_DER),
        "plugin.name": "pgoutput",
        "slot.name": stream.slot,
        "publication.name": stream.publication,
        "publication.autocreate.mode": "disabled",
        "schema.include.list": re.escape(stream.schema),
        # The slot then also advances while only other tables change.
        "heartbeat.interval.ms": "10000",
        # Well within wal_sender_timeout.
        "status.update.interval.ms": "5000",
    }
    return json.dumps({"name": application.name, "config": config}, indent=2) + "\n"


def _nothing(_application: Application) -> dict[str, str]:
    """libpq's variables and service file are what the drivers of these languages read."""
    return {}


def libpq(application: Application, postgresql: Postgresql) -> dict[str, str]:
    """Return libpq's parameters, without database and password."""
    words = {
        "host": ",".join(postgresql.hosts),
        "port": str(postgresql.port),
        "user": postgresql.user,
        "sslmode": "verify-full",
        "sslrootcert": application.file(CA),
    }
    if postgresql.certificate:
        words.update(sslcert=application.file(CERTIFICATE), sslkey=application.file(KEY))
    return words


def _timeouts() -> dict[str, str]:
    return {
        "connect_timeout": str(CONNECT_SECONDS),
        **{f"keepalives_{key}": str(value) for key, value in KEEPALIVE.items()},
    }


def _services(application: Application, postgresql: Postgresql) -> str:
    """Return a service file of libpq: `psql service=NAME`, and every driver that is made of libpq."""
    lines = [f"# {NOTE} PGSERVICEFILE names it."]
    for database in postgresql.databases:
        for name in (*application.names(database), *_own_daemon(postgresql, database)):
            words = {"dbname": name, **libpq(application, postgresql), "password": postgresql.password, **_timeouts()}
            lines += ["", f"[{name}]", *(f"{key}={value}" for key, value in words.items())]
    return "\n".join([*lines, ""])


def _own_daemon(postgresql: Postgresql, database: str) -> list[str]:
    name = postgresql.daemon.get(database)
    return [name] if name and name not in pools(database) else []


def _environment(application: Application) -> str:
    """Return variables for systemd's EnvironmentFile and for a shell."""
    words: dict[str, str] = {}
    if application.postgresql:
        postgresql = application.postgresql
        first = application.pool(postgresql.databases[0])
        words = {f"PG{key.upper()}": value for key, value in libpq(application, postgresql).items()}
        words |= {"PGDATABASE": first, "PGPASSWORD": postgresql.password, "PGCONNECT_TIMEOUT": str(CONNECT_SECONDS)}
        words |= {
            "PGSERVICEFILE": application.file("pg_service.conf"),
            "DATABASE_URL": url(application, postgresql, first),
        }
    if application.valkey:
        words |= _valkey_environment(application, application.valkey)
    return "\n".join([f"# {NOTE}", *(f"{key}={shlex.quote(value)}" for key, value in words.items()), ""])


def url(application: Application, postgresql: Postgresql, database: str) -> str:
    """Return a URL that libpq, psycopg, asyncpg, lib/pq, pgx and node pg take: not all know a word for keepalives."""
    words = {key: value for key, value in libpq(application, postgresql).items() if key.startswith("ssl")}
    hosts = ",".join(f"{_bracketed(host)}:{postgresql.port}" for host in postgresql.hosts)
    login = f"{quote(postgresql.user, safe='')}:{quote(postgresql.password, safe='')}"
    return f"postgresql://{login}@{hosts}/{quote(database)}?{urlencode(words, safe='/')}"


def _bracketed(host: str) -> str:
    return f"[{host}]" if ":" in host else host


def _nodes(valkey: Valkey) -> str:
    return ",".join(f"{_bracketed(host)}:{port}" for host, port in valkey.nodes)


def _valkey_url(valkey: Valkey) -> str:
    host, port = valkey.nodes[0]
    return f"rediss://{quote(valkey.user, safe='')}:{quote(valkey.password, safe='')}@{_bracketed(host)}:{port}/0"


def _valkey_environment(application: Application, valkey: Valkey) -> dict[str, str]:
    words = {
        "VALKEY_HOST": valkey.nodes[0][0],
        "VALKEY_PORT": str(valkey.nodes[0][1]),
        "VALKEY_NODES": _nodes(valkey),
        "VALKEY_USER": valkey.user,
        "VALKEY_PASSWORD": valkey.password,
        "VALKEY_CACERT": application.file(CA),
    }
    if valkey.sentinels:
        sentinels = ",".join(f"{_bracketed(host)}:{port}" for host, port in valkey.sentinels)
        words |= {"VALKEY_URL": _valkey_url(valkey), "VALKEY_SENTINELS": sentinels, "VALKEY_SENTINEL_NAME": valkey.name}
    pair = {"VALKEY_CERT": application.file(CERTIFICATE), "VALKEY_KEY": application.file(KEY)}
    return {**words, **(pair if valkey.certificate else {})}


def npgsql(application: Application, postgresql: Postgresql, database: str, most: int = 0) -> str:
    """Return a connection string of Npgsql. most: connections of one process, 0 for Npgsql's own limit.

    Without No Reset On Close a pool loses Timezone and Application Name from the second use on, and prepared statements fail.
    Search Path and Options are refused by the pools: settings of databases and users hold there.
    """
    words: dict[str, Any] = {
        "Host": ",".join(postgresql.hosts),
        "Port": postgresql.port,
        "Database": database,
        "Username": postgresql.user,
        "Password": postgresql.password,
        "SSL Mode": "VerifyFull",
        "Root Certificate": application.file(CA),
    }
    if postgresql.certificate:
        words |= {"SSL Certificate": application.file(CERTIFICATE), "SSL Key": application.file(KEY)}
    words |= {"No Reset On Close": "true", "Timeout": CONNECT_SECONDS, "Application Name": application.name}
    words |= {
        "Tcp Keepalive": "true",
        "Tcp Keepalive Time": KEEPALIVE["idle"],
        "Tcp Keepalive Interval": KEEPALIVE["interval"],
    }
    if most:
        words["Maximum Pool Size"] = most
    return ";".join(f"{key}={_npgsql_value(str(value))}" for key, value in words.items())


def _npgsql_value(value: str) -> str:
    """Return a value as ADO.NET's connection strings want it: in quotes where it has their signs."""
    return '"' + value.replace('"', '""') + '"' if set(value) & set(";=\"' ") else value


def _dotnet(application: Application) -> dict[str, str]:
    strings: dict[str, str] = {}
    content: dict[str, Any] = {"ConnectionStrings": strings}
    if application.postgresql:
        postgresql = application.postgresql
        for database in postgresql.databases:
            strings |= {name: npgsql(application, postgresql, name) for name in pools(database)[:2]}
            if database in postgresql.daemon:
                daemon = postgresql.daemon[database]
                strings[f"{database}_daemon"] = npgsql(application, postgresql, daemon, DAEMON_CONNECTIONS)
    if application.valkey:
        valkey = application.valkey
        login = f"user={valkey.user},password={valkey.password}"
        strings["valkey"] = (
            f"{_nodes(valkey)},ssl=true,{login},abortConnect=false,connectTimeout={VALKEY_SECONDS * 1000}"
        )
        # StackExchange.Redis takes files by TrustIssuer() and SetUserPemCertificate() of its options, not in the string.
        content["Valkey"] = {"TrustIssuer": application.file(CA)}
        if valkey.certificate:
            content["Valkey"]["UserPemCertificate"] = [application.file(CERTIFICATE), application.file(KEY)]
    return {"appsettings.json": json.dumps(content, indent=2, ensure_ascii=False) + "\n"}


def jdbc(application: Application, postgresql: Postgresql, database: str) -> str:
    """Return a URL of pgjdbc, which reads the private key as PKCS #8 DER."""
    words = {"sslmode": "verify-full", "sslrootcert": application.file(CA)}
    if postgresql.certificate:
        words |= {"sslcert": application.file(CERTIFICATE), "sslkey": application.file(KEY_DER)}
    words |= {"tcpKeepAlive": "true", "connectTimeout": str(CONNECT_SECONDS)}
    # Behind a pool nobody tells pgjdbc that a migration has changed the columns of a named statement (docs/renew_pools.md).
    words["prepareThreshold"] = "0"
    hosts = ",".join(f"{_bracketed(host)}:{postgresql.port}" for host in postgresql.hosts)
    return f"jdbc:postgresql://{hosts}/{quote(database)}?{urlencode(words, safe='/')}"


def _java(application: Application) -> dict[str, str]:
    words: dict[str, str] = {}
    if application.postgresql:
        postgresql = application.postgresql
        words = {
            "spring.datasource.url": jdbc(application, postgresql, postgresql.databases[0]),
            "spring.datasource.username": postgresql.user,
            "spring.datasource.password": postgresql.password,
        }
    if application.valkey:
        valkey, bundle = application.valkey, "spring.ssl.bundle.pem.valkey"
        words |= {
            "spring.data.redis.cluster.nodes": _nodes(valkey),
            "spring.data.redis.username": valkey.user,
            "spring.data.redis.password": valkey.password,
            "spring.data.redis.ssl.bundle": "valkey",
            "spring.data.redis.timeout": f"{VALKEY_SECONDS}s",
            "spring.data.redis.lettuce.cluster.refresh.adaptive": "true",
            "spring.data.redis.lettuce.cluster.refresh.period": f"{VALKEY_SECONDS}s",
            f"{bundle}.truststore.certificate": f"file:{application.file(CA)}",
        }
        if valkey.sentinels:
            words = {key: value for key, value in words.items() if ".cluster." not in key}
            address = {"host": valkey.nodes[0][0], "port": valkey.nodes[0][1], "timeout": f"{QUEUE_SECONDS}s"}
            words |= {f"spring.data.redis.{key}": str(value) for key, value in address.items()}
        if valkey.certificate:
            words[f"{bundle}.keystore.certificate"] = f"file:{application.file(CERTIFICATE)}"
            words[f"{bundle}.keystore.private-key"] = f"file:{application.file(KEY)}"
    # A backslash begins an escape in this format.
    lines = [f"{key}={value}".replace("\\", "\\\\") for key, value in words.items()]
    return {"application.properties": "\n".join([f"# {NOTE}", *lines, ""])}


def _node(application: Application) -> dict[str, str]:
    """Return a module with what `new pg.Pool()` and `new Cluster()` of iovalkey take."""
    lines = [f"// {NOTE}", "import { readFileSync } from 'node:fs';", ""]
    if application.postgresql:
        postgresql = application.postgresql
        words = {
            "host": postgresql.hosts[0],
            "port": postgresql.port,
            "database": postgresql.databases[0],
            "user": postgresql.user,
            "password": postgresql.password,
            "connectionTimeoutMillis": CONNECT_SECONDS * 1000,
            "keepAlive": True,
            "keepAliveInitialDelayMillis": KEEPALIVE["idle"] * 1000,
        }
        lines += ["// new pg.Pool(postgresql); listen to its 'error', which an idle connection that breaks emits."]
        lines += [
            f"export const postgresql = {{ {_javascript(words)}, ssl: {_node_files(application, postgresql.certificate)} }};"
        ]
    if (valkey := application.valkey) and valkey.sentinels:
        words = {
            "host": valkey.nodes[0][0],
            "port": valkey.nodes[0][1],
            "username": valkey.user,
            "password": valkey.password,
        }
        words |= {
            "connectTimeout": QUEUE_SECONDS * 1000,
            "socketTimeout": QUEUE_SECONDS * 1000,
            "maxRetriesPerRequest": None,
        }
        lines += ["// new Valkey(valkey) of iovalkey, or BullMQ's new Worker(name, processor, { connection: valkey })."]
        lines += [
            f"export const valkey = {{ {_javascript(words)}, tls: {_node_files(application, valkey.certificate)} }};"
        ]
    elif valkey:
        nodes = json.dumps([{"host": host, "port": port} for host, port in valkey.nodes])
        words = {"username": valkey.user, "password": valkey.password}
        words |= {"connectTimeout": VALKEY_SECONDS * 1000, "socketTimeout": VALKEY_SECONDS * 1000}
        tls = _node_files(application, valkey.certificate)
        lines += ["// new Cluster(valkey.nodes, valkey.options) of iovalkey."]
        lines += [
            f"export const valkey = {{ nodes: {nodes}, options: {{ maxRedirections: {VALKEY_TRIES},"
            f" redisOptions: {{ {_javascript(words)}, tls: {tls} }} }} }};"
        ]
    return {"persistence.mjs": "\n".join([*lines, ""])}


def _javascript(words: Mapping[str, Any]) -> str:
    return ", ".join(f"{key}: {json.dumps(value)}" for key, value in words.items())


def _node_files(application: Application, certificate: bool) -> str:
    """Return the files as objects that share nothing: node pg hides the key in the one that it is given."""
    names = {"ca": CA, **({"cert": CERTIFICATE, "key": KEY} if certificate else {})}
    read = ", ".join(f"{key}: readFileSync({json.dumps(application.file(name))})" for key, name in names.items())
    return f"{{ {read} }}"


def _python(application: Application) -> dict[str, str]:
    """Return a module with the arguments of SQLAlchemy's create_engine() and of valkey-py's ValkeyCluster()."""
    lines = [f'"""{NOTE}"""']
    if application.valkey and not application.valkey.sentinels:
        lines += ["", "from valkey.cluster import ClusterNode"]
    if application.postgresql:
        postgresql = application.postgresql
        address = url(application, postgresql, postgresql.databases[0]).replace("postgresql:", "postgresql+psycopg:", 1)
        if len(postgresql.hosts) > 1:
            # SQLAlchemy reads one host; the others go to libpq as its own words.
            address = f"postgresql+psycopg:///{quote(postgresql.databases[0])}"
        words = {**_timeouts()}
        if len(postgresql.hosts) > 1:
            words = {**libpq(application, postgresql), "password": postgresql.password, **words}
        lines += ["", "# sqlalchemy.create_engine(**postgresql)"]
        lines += [f"postgresql = {{'url': {address!r}, 'connect_args': {words!r}, 'pool_pre_ping': True}}"]
    if application.valkey:
        valkey = application.valkey
        keys: dict[str, Any] = {"username": valkey.user, "password": valkey.password, "socket_timeout": VALKEY_SECONDS}
        # Names are not checked unless it is told to.
        keys |= {"ssl": True, "ssl_ca_certs": application.file(CA), "ssl_check_hostname": True}
        if valkey.certificate:
            keys |= {"ssl_certfile": application.file(CERTIFICATE), "ssl_keyfile": application.file(KEY)}
        lines += _python_queues(valkey, keys) if valkey.sentinels else _python_cluster(valkey, keys)
    return {"persistence.py": "\n".join([*lines, ""])}


def _python_cluster(valkey: Valkey, keys: Mapping[str, Any]) -> list[str]:
    nodes = ", ".join(f"ClusterNode({host!r}, {port})" for host, port in valkey.nodes)
    options = ", ".join(f"{key}={value!r}" for key, value in keys.items())
    return ["", "# valkey.cluster.ValkeyCluster(**valkey)", f"valkey = dict(startup_nodes=[{nodes}], {options})"]


def _python_queues(valkey: Valkey, keys: Mapping[str, Any]) -> list[str]:
    """retry_on_timeout also repeats a command whose connection was closed, as a switchover does with every waiting write."""
    timeouts = {"socket_timeout": QUEUE_SECONDS, "socket_connect_timeout": QUEUE_SECONDS}
    retry = {**timeouts, "retry_on_timeout": True}
    tls = {key: value for key, value in keys.items() if key.startswith("ssl_") and isinstance(value, str)}
    address = f"{_valkey_url(valkey)}?{urlencode({**tls, 'ssl_cert_reqs': 'required'}, safe='/')}"
    retrying = f"{address}&{urlencode(retry)}"
    celery = {
        "broker_url": address,
        # Celery must handle reconnection itself.
        "broker_transport_options": timeouts,
        "broker_connection_timeout": QUEUE_SECONDS,
        "broker_connection_max_retries": None,
        "result_backend": address,
        "result_backend_always_retry": True,
        **{f"redis_{key}": value for key, value in timeouts.items()},
    }
    cache = {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": retrying}
    sections = (
        (
            "valkey.Valkey(**valkey)",
            "valkey",
            {"host": valkey.nodes[0][0], "port": valkey.nodes[0][1], **keys, **retry},
        ),
        ("Celery: app.conf.update(celery)", "celery", celery),
        ("RQ: rq worker --config persistence, and Queue(connection=redis.from_url(REDIS_URL))", "REDIS_URL", retrying),
        ("Django: from persistence import CACHES", "CACHES", {"default": cache}),
    )
    return [line for usage, name, value in sections for line in ("", f"# {usage}", f"{name} = {value!r}")]


def _ruby(application: Application) -> dict[str, str]:
    """Return Sidekiq's connection options in replication mode."""
    if not ((valkey := application.valkey) and valkey.sentinels):
        return {}
    names = {"ca_file": CA, **({"cert": CERTIFICATE, "key": KEY} if valkey.certificate else {})}
    # Ruby interpolates after a # in double quotes.
    tls = _javascript({key: application.file(name) for key, name in names.items()}).replace("#", "\\#")
    options = _javascript({"url": _valkey_url(valkey), "timeout": QUEUE_SECONDS, "reconnect_attempts": [0, 1, 2, 4, 8]})
    usage = "In Sidekiq.configure_server and Sidekiq.configure_client: config.redis = VALKEY"
    return {"persistence.rb": f"# {NOTE}\n# {usage}\nVALKEY = {{ {options}, ssl_params: {{ {tls} }} }}\n"}


_LANGUAGES: dict[str, Renderer] = {"dotnet": _dotnet, "java": _java, "node": _node, "python": _python, "ruby": _ruby}
