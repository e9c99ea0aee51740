# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The steps of a restore on the local PostgreSQL host. Each can be interrupted and repeated."""

from __future__ import annotations

import contextlib
import glob
import json
import os
import pwd
import re
import secrets
import shlex
import shutil
import subprocess
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import TYPE_CHECKING, Any

from ..errors import OperationError
from ..host.files.content import create_directories, read_text, replace_file
from ..host.files.privileges import run_as_user
from ..host.polling import Deadline, wait_until
from ..host.process import run_to_completion
from ..host.progress.estimate import BYTES, PGBACKREST_PROGRESS_OPTION
from ..host.progress.output_tracker import run_with_progress
from ..host.progress.progress_file import ProgressFile
from ..host.progress.stall import UNLIMITED_PG_CTL_WAIT, StalledError
from ..postgresql import postmaster, scram, unprivileged, wal_directory
from ..postgresql.client import SOCKET_DIR, SqlClient
from ..postgresql.sql import quote_identifier, quote_literal
from ..reserved_users import LIMITED
from . import catalog, clone, command_options, recovery, replica_copy, repository, restore_state, timelines
from .clone import CloneOptions
from .data_directories import (
    DataDirectories,
    create_history_placeholders,
    find_linked_directories,
    remove_restored_settings,
)
from .restore_state import (
    DONE,
    PLANNED,
    REBUILDING,
    RESTORED,
    RESTORING,
    ROLLED_BACK,
    ROLLING_BACK,
    SERVING,
    VERIFIED,
    RestoreState,
)

if TYPE_CHECKING:
    from ..etcd.keys import Keyspace

USER = "postgres"
PATRONI_CONFIG = "/etc/patroni/config.yml"
# Longer than the leader lock TTL of any timing profile.
LEADER_SECONDS = 90
QUICK_SHUTDOWN_SECONDS = 5
POLL_SECONDS = 0.03
SHORT_REPLAY_BYTES = 128 << 20
UNKNOWN_POSITION = 2**63
_REPLAYED = (
    "SELECT 'LSN ' || pg_last_wal_replay_lsn() || "
    "coalesce(', last commit at ' || pg_last_xact_replay_timestamp(), '; the replayed WAL contained no commits')"
)
_AS_USER = ("setpriv", f"--reuid={USER}", f"--regid={USER}", "--init-groups", "--pdeathsig=KILL", "--")
# VACUUM only warns about a table that the role does not own, which would keep its unmasked rows.
_SKIPPED = r'WARNING: +(skipping|permission denied to vacuum) "(?!pg_)'
_POSITION = "SELECT pg_walfile_name(pg_current_wal_lsn()), pg_current_wal_lsn() - '0/0'"
# The state in which site.yml leaves the user of a removed application.
_RETIRED_ROLES = "SELECT rolname FROM pg_catalog.pg_authid WHERE NOT rolcanlogin AND rolpassword IS NULL"
# These are passed on the command line to override the configuration files in the backup.
_ISOLATED = {
    "listen_addresses": "",
    "ssl": "off",
    "synchronous_standby_names": "",
    # WAL is marked ready but stays here. The cluster archives it if the restore is accepted.
    "archive_mode": "on",
    "archive_command": "",
    "archive_library": "",
    # Subscriptions and job schedulers would act on the outside world.
    "max_logical_replication_workers": "0",
    "max_worker_processes": "0",
    # Hot standby rejects limits that are lower than those of the server that wrote the WAL.
    "hot_standby": "off",
    # The host may have less memory than the one that was backed up.
    "huge_pages": "try",
    "logging_collector": "off",
    "log_destination": "stderr",
    "log_min_messages": "warning",
    "log_min_duration_statement": "-1",
    "lc_messages": "C",
}


class IncompleteRecoveryError(OperationError):
    """Recovery ended before the end of the archive. The data has been promoted, so it must be restored again."""


@dataclass(frozen=True)
class RestoreSettings:
    """Paths and options of the host with this inventory name.

    repositories is their number. A primary that uses one and is not at one of `addresses` is an error; None allows it in a preview.
    timeout is the number of seconds that a step may go without progress. With attaches, a step waits for one from an earlier run
    instead of failing. probes have a database and a query. passwords maps roles to their current passwords, and locked_users must not be
    able to log in.
    """

    name: str
    stanza: str
    data_dir: str
    bin_dir: str
    version: str
    wal_dir: str = ""
    port: int = 5432
    shared_buffers: str = "128MB"
    repositories: int = 1
    addresses: Sequence[str] | None = None
    state_dir: str = "/var/lib/holdfast/restore"
    promotable: bool = True
    timeout: int = 3600
    attaches: bool = False
    probes: Sequence[Mapping[str, str]] = ()
    passwords: Mapping[str, str] = field(default_factory=dict, repr=False)
    locked_users: Sequence[str] = ()
    clone: CloneOptions | None = None

    @property
    def recovery_point_file(self) -> str:
        """The file that describes where recovery ended."""
        return f"{self.state_dir}/recovery-point"

    @property
    def repository_environment(self) -> dict[str, str]:
        """Access to a clone's source. Never written to a file, and passed only to pgBackRest and to the server that replays WAL."""
        if not self.clone:
            return {}
        paths = {"pg1_path": self.data_dir, "lock_path": f"{self.state_dir}/trial"}
        return command_options.build_repository_env_vars(
            [self.clone.repository], process_max=self.clone.process_max, **paths
        )

    @property
    def source_stanza(self) -> str:
        """The stanza that is restored."""
        return self.clone.source if self.clone else self.stanza


def run_as_postgres(
    *command: str, given: str | None = None, environment: Mapping[str, str] | None = None, fatal: str = ""
) -> str:
    """Run a command as postgres and return its output. The command is killed if this process exits.

    Raises OperationError if it fails, or if its error output matches the pattern `fatal`.
    """
    variables = {**os.environ, "LC_ALL": "C.UTF-8", "PGCONNECT_TIMEOUT": "10", **(environment or {})}
    done = run_to_completion([*_AS_USER, *command], given, cwd="/", env=variables)
    if done.returncode or (fatal and re.search(fatal, done.stderr)):
        raise OperationError(
            f"{os.path.basename(command[0])} failed: {(done.stderr.strip() or done.stdout.strip())[-1000:]}"
        )
    return done.stdout


class LocalPostgresServer:
    """The local PostgreSQL server, accessed through the socket in socket_dir."""

    def __init__(self, settings: RestoreSettings, socket_dir: str) -> None:
        self.settings = settings
        self.client = SqlClient(socket_dir, settings.port, system_user=USER, connect_timeout=10)

    def run_script_as_application_role(self, sql: str, database: str, role: str) -> None:
        """Run an operator's script with the database's search_path, as `role` or else as the database's owner. Raises OperationError."""
        scope = unprivileged.TemporaryRoleScope(privileges=() if role else unprivileged.WRITE, role=role)
        with unprivileged.create_temporary_login(self.client, database, scope) as client:
            command = client.build_psql_command(
                self.settings.bin_dir, database, search_path=None, lock_timeout=clone.LOCK_TIMEOUT
            )
            run_as_postgres(*command, given=sql, fatal=_SKIPPED)

    def run_pg_ctl(self, *arguments: str, environment: Mapping[str, str] | None = None) -> None:
        """Run pg_ctl with additional environment variables. Raises OperationError."""
        run_as_postgres(
            f"{self.settings.bin_dir}/pg_ctl",
            f"--pgdata={self.settings.data_dir}",
            *arguments,
            environment=environment,
        )

    def is_running(self) -> bool:
        """Return whether a postmaster is running in the data directory."""
        if not os.path.exists(f"{self.settings.data_dir}/postmaster.pid"):
            return False
        try:
            self.run_pg_ctl("status")
        except OperationError:
            return False
        return True

    def stop(self) -> None:
        """Stop the server if it is running. Raises OperationError."""
        try:
            if self.is_running():
                self.run_pg_ctl("--mode=fast", UNLIMITED_PG_CTL_WAIT, "stop")
        except StalledError:
            raise
        except OperationError:
            # A server that was already shutting down can exit between the two commands.
            if self.is_running():
                raise


@contextlib.contextmanager
def _connect_dcs() -> Iterator[Keyspace]:
    """Yield Patroni's keys in etcd. Raises OperationError."""
    # Imported lazily to avoid slowing down every step.
    from ansible.module_utils.common.yaml import yaml_load  # noqa: PLC0415

    from ..etcd.client import EtcdError  # noqa: PLC0415
    from ..patroni.agent import connect_to_etcd_keyspace  # noqa: PLC0415

    try:
        yield connect_to_etcd_keyspace(yaml_load(read_text(PATRONI_CONFIG)), 10)
    except EtcdError as error:
        remedy = "Restore etcd quorum, or run defragment_etcd.yml if a NOSPACE alarm is active. Then rerun the playbook"
        raise OperationError(f"Cannot use etcd: {error}", remedy) from error


def require_writable_dcs() -> None:
    """Raise OperationError unless etcd grants a lease, which Patroni needs in order to start. The lease expires automatically."""
    with _connect_dcs() as keys:
        keys.grant_lease(5)


def read_leader() -> str:
    """Return the member that holds the leader lock, if any. Raises OperationError."""
    with _connect_dcs() as keys:
        lock = keys.get("leader")
    return lock.value if lock else ""


def record_absent_members(names: Sequence[str], restore_id: str) -> None:
    """Record in the DCS that these members have missed a restore, so that site.yml rebuilds them. Raises OperationError."""
    with _connect_dcs() as keys:
        for name in names:
            keys.put(restore_state.MISSED_RESTORE_PREFIX + name, restore_id)


def _run_systemctl(*arguments: str, check: bool = True) -> None:
    done = run_to_completion(["env", "SYSTEMCTL_SKIP_SYSV=1", "systemctl", *arguments, "patroni.service"])
    if check and done.returncode:
        raise OperationError(f"systemctl {arguments[0]} patroni.service failed: {done.stderr.strip()}")


def stop_patroni(server: LocalPostgresServer, *, wait: bool) -> None:
    """Stop Patroni, and disable it so that a reboot does not start the old cluster. Raises OperationError.

    A replica's PostgreSQL may still be shutting down afterward. Without wait, this returns as soon as a primary's has shut down, and
    the caller must call wait_for_patroni_exit before it starts a server.
    """
    running = server.is_running()
    _run_systemctl("stop", "--no-block")
    if running and os.path.exists(f"{server.settings.data_dir}/standby.signal"):
        # Patroni 4.0.7 (while_not_sync_standby in ha.py) first waits up to two loop_wait periods for the primary to commit without
        # this replica. The primary stops next, so that is only lost time. Both commands fail if Patroni was faster.
        with contextlib.suppress(OperationError):
            server.run_pg_ctl("--mode=fast", "--no-wait", "stop")
            _run_systemctl("kill", "--kill-whom=main", "--signal=KILL")
    _run_systemctl("disable")
    # After the primary's shutdown checkpoint, Patroni sleeps for a second to let the replicas catch up (shutdown in ha.py).
    if (
        running
        and not wait
        and wait_until(
            lambda: not postmaster.read_postmaster_status(server.settings.data_dir),
            QUICK_SHUTDOWN_SECONDS,
            POLL_SECONDS,
        )
    ):
        return
    wait_for_patroni_exit()


def wait_for_patroni_exit() -> None:
    """Wait until Patroni has exited. Raises OperationError."""
    _run_systemctl("stop")
    # This fails if systemd has unloaded the unit, which it does not do with a failed one.
    _run_systemctl("reset-failed", check=False)


class IsolatedRecovery:
    """Recovers restored data on a private socket, without clients and without writing to the archive."""

    def __init__(self, settings: RestoreSettings) -> None:
        self._settings, self._data = settings, settings.data_dir
        self._directory = f"{settings.state_dir}/trial"
        self._log = f"{self._directory}/postgresql.log"
        self._point = settings.recovery_point_file
        self._server = LocalPostgresServer(settings, self._directory)

    def prepare_socket_and_log(self) -> None:
        """Create the socket and log directory, and truncate the log."""
        account = pwd.getpwnam(USER)
        create_directories(self._directory, 0o700)
        replace_file(self._point, "", mode=0o600)
        os.chown(self._directory, account.pw_uid, account.pw_gid, follow_symlinks=False)
        with run_as_user(USER):
            replace_file(self._log, "", mode=0o600)
            replace_file(f"{self._directory}/pg_hba.conf", f"local all {USER},{LIMITED} trust\n", mode=0o600)
            replace_file(f"{self._directory}/pg_ident.conf", "", mode=0o600)

    def recover_and_verify(self, state: RestoreState) -> None:
        """Recover to the target, run the probes, set the current passwords, and prepare the data for Patroni. Raises OperationError."""
        # PostgreSQL picks the first timeline without a history file, and a member may have used one that was never archived.
        numbers = range(state.plan["timeline"] + 1, state.plan["last_timeline"] + 1)
        placeholders = [f"{self._data}/pg_wal/{timelines.format_history_file_name(number)}" for number in numbers]

        def start_and_wait() -> None:
            if not self._server.is_running():
                self._start_recovery(numbers, state.plan["end"] - state.plan["start"])
            self._wait_for_promotion(state)

        try:
            postmaster.run_recovery(self._data, start_and_wait)
            # Only the server that performed the recovery can report where it ended.
            if not read_text(self._point):
                point = self._server.client.fetch_value(_REPLAYED) or f"the position in {self._log}"
                replace_file(self._point, f"{point} (backup {state.plan['backup']})", mode=0o600)
            if self._settings.clone:
                # SQL can read the environment of the server, which has the source's repository credentials.
                self._server.stop()
                self._start_server()
            _reset_restored_passwords(self._server, self._settings, state.plan.get("retired_roles", ()))
            if self._settings.clone:
                _detach_clone_from_source(self._server, self._settings.clone)
                self._assign_new_system_id(self._settings.clone)
            self._run_validation_queries()
        finally:
            self._server.stop()
        with run_as_user(USER):
            # A new postmaster.opts shows that it has started.
            for path in (*placeholders, f"{self._data}/postmaster.opts"):
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(path)
            for pattern in clone.UNMASKED_FILES if self._settings.clone else ():
                for path in filter(os.path.isfile, glob.glob(f"{glob.escape(self._data)}/{pattern}", recursive=True)):
                    os.unlink(path)
            remove_restored_settings(self._data)

    def _start_recovery(self, placeholders: Sequence[int], replay_bytes: int) -> None:
        environment = self._settings.repository_environment
        if replay_bytes <= SHORT_REPLAY_BYTES:
            # restore_command inherits this. For a few segments, starting pgBackRest's prefetch workers takes longer than it saves.
            environment["PGBACKREST_ARCHIVE_ASYNC"] = "n"
        with run_as_user(USER):
            create_history_placeholders(self._data, placeholders)
        # pg_ctl returns once recovery has begun. If the server exits first, _wait_for_promotion reports its log.
        with contextlib.suppress(OperationError):
            self._start_server("--timeout=5", environment)

    def _start_server(self, wait: str = UNLIMITED_PG_CTL_WAIT, environment: Mapping[str, str] | None = None) -> None:
        parameters = {
            **_ISOLATED,
            **(clone.PARAMETERS if self._settings.clone else {}),
            "shared_buffers": self._settings.shared_buffers,
            "port": str(self._settings.port),
            "unix_socket_directories": self._directory,
            "hba_file": f"{self._directory}/pg_hba.conf",
            "ident_file": f"{self._directory}/pg_ident.conf",
        }
        options = shlex.join(f"--{name}={value}" for name, value in parameters.items())
        self._server.run_pg_ctl(f"--log={self._log}", f"--options={options}", wait, "start", environment=environment)

    def _wait_for_promotion(self, state: RestoreState) -> None:
        start, end = state.plan["start"], state.plan["end"]
        with ProgressFile("Replaying WAL", unit=BYTES, total=max(0, end - start)) as note:
            for _attempt in postmaster.poll_recovery(self._data):
                # Other messages can push the last segment out of this part of the log.
                if position := recovery.parse_replay_position(self._read_log(2048)):
                    note.publish(max(0, position - start))
        if not self._server.is_running():
            raise OperationError(*recovery.explain_recovery_failure(self._read_log(8192), self._log))
        # PostgreSQL treats a failed restore_command as the end of the archive.
        if state.request["type"] == "latest" and (reached := recovery.parse_replay_position(self._read_log())) < end:
            raise IncompleteRecoveryError(
                f"Recovery ended at LSN {repository.format_lsn(reached)}, but the archive contains WAL up to {repository.format_lsn(end)}",
                f"See {self._log}. Repair the repository and rerun the playbook, or revert with restore_action=rollback",
            )

    def _read_log(self, last: int = 0) -> str:
        with run_as_user(USER), open(self._log, "rb") as stream:
            stream.seek(max(0, os.path.getsize(self._log) - last) if last else 0)
            return stream.read().decode(errors="replace")

    def _run_validation_queries(self) -> None:
        failures = []
        for probe in self._settings.probes:
            try:
                answer = unprivileged.query_read_only(self._server.client, probe["query"], probe["database"])
            except OperationError as error:
                answer = str(error)
            if answer != "t":
                failures.append(
                    f"{probe['query']!r} in {probe['database']}: expected t, got {answer[:300] or 'no row'}"
                )
        if failures:
            raise OperationError(
                f"The restored data failed the checks in restore_probes: {'; '.join(failures)}",
                "Retry with a different recovery target, or revert with restore_action=rollback",
            )

    def _assign_new_system_id(self, options: CloneOptions) -> None:
        """Assign a new system identifier so that the source and its repositories reject the clone, and discard the unmasked WAL."""
        timeline = repository.parse_timeline(self._server.client.fetch_value(_POSITION))
        self._server.stop()
        with run_as_user(USER):
            with open(f"{self._data}/global/pg_control", "r+b") as stream:
                # As with initdb, the upper half is the time of creation.
                control = clone.replace_system_identifier(stream.read(), int(time.time()) << 32 | secrets.randbits(32))
                stream.seek(0)
                stream.write(control)
            replace_file(f"{self._data}/{clone.MARKER}", f"{options.source}\n", mode=0o600)
        run_as_postgres(f"{self._settings.bin_dir}/pg_resetwal", self._data)
        # pg_resetwal records wal_level=minimal, with which Patroni could not start the server as a standby.
        self._start_server()
        with run_as_user(USER):
            replace_file(f"{self._data}/postgresql.auto.conf", "", mode=0o600)
            ready = f"{self._data}/pg_wal/archive_status/{timelines.format_history_file_name(timeline)}.ready"
            replace_file(ready, "", mode=0o600)


def _reset_restored_passwords(server: LocalPostgresServer, settings: RestoreSettings, retired: Sequence[str]) -> None:
    """Revoke the passwords and logins that the restore has brought back, before any client can use them."""
    stored = server.client.fetch_value("SELECT json_object_agg(rolname, rolpassword) FROM pg_authid")
    statements = []
    for name, password in settings.passwords.items():
        if name in stored and not scram.is_password_match(stored[name], password):
            statements.append(
                f"ALTER ROLE {quote_identifier(name)} PASSWORD {quote_literal(scram.generate_verifier(password))}"
            )
        elif name in stored and settings.clone:
            raise OperationError(
                f"The role {name} would have the same password in the clone as in {settings.source_stanza}",
                "Set a different password. If the clone's secrets were copied from the source, start over with fresh hosts and new secrets",
            )
    if settings.clone:
        inherited = [name for name in stored if stored[name] and name not in settings.passwords]
        statements += [f"ALTER ROLE {quote_identifier(name)} PASSWORD NULL" for name in inherited]
    for name in retired:
        if stored.get(name) and name not in settings.passwords:
            statements.append(f"ALTER ROLE {quote_identifier(name)} NOLOGIN PASSWORD NULL")
    statements += [f"ALTER ROLE {quote_identifier(name)} NOLOGIN" for name in settings.locked_users if name in stored]
    with server.client.connect(log_statement="none") as connection:
        for statement in statements:
            connection.execute(statement)


def _detach_clone_from_source(server: LocalPostgresServer, options: CloneOptions) -> None:
    """Disable subscriptions and scheduled jobs, and run clone_sql."""
    client = replace(server.client, settings={"lock_timeout": clone.LOCK_TIMEOUT})
    client.execute(clone.DETACH_SUBSCRIPTIONS)
    client.execute(clone.FORGET_IMPORTS)
    # A connection limit of -2 marks a database whose DROP was interrupted.
    databases = client.fetch_column("SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2")
    for database in databases:
        with client.connect(database) as connection:
            for statement in connection.fetch_column(clone.ROLLBACK_STATEMENTS):
                connection.execute(statement)
            extensions = connection.fetch_rows(clone.EXTENSIONS)
        for extension, schema, available in extensions:
            if not available:
                raise OperationError(
                    f"The database {database} uses the extension {extension}, which is not installed, "
                    "so connections to the clone remain blocked",
                    "Declare it in patroni_databases and rerun clone.yml",
                )
            if extension in clone.DISABLE_JOBS:
                client.execute(clone.build_disable_jobs_sql(extension, schema), database)
    for index, script in enumerate(options.sql):
        try:
            with ProgressFile(f"Running clone_sql[{index}] in {script['database']}"):
                # The details of an error can quote unmasked rows.
                sql = f"\\set VERBOSITY terse\n{script['query']}\n;\nCOMMIT"
                server.run_script_as_application_role(sql, script["database"], script.get("role") or "")
        except OperationError as error:
            raise OperationError(
                f"clone_sql[{index}] failed, so connections to the clone remain blocked: {error}",
                "Fix the SQL or its role and rerun clone.yml, or roll back with restore_postgresql.yml -e restore_action=rollback",
            ) from error
    # A script can connect to any database.
    for database in databases if options.sql else ():
        with ProgressFile(f"Analyzing {database}"):
            client.execute(clone.DELETE_STATISTICS, database, allow_system_table_mods="on")
            unprivileged.analyze_tables(client, database)


def _can_reuse_files(data_dir: str) -> bool:
    """Return whether pgBackRest accepts a directory for a delta restore. It writes backup.manifest before any other file."""
    return any(os.path.exists(f"{data_dir}/{name}") for name in ("PG_VERSION", "backup.manifest"))


def _run_pgbackrest_restore(settings: RestoreSettings, state: RestoreState) -> None:
    is_delta = _can_reuse_files(settings.data_dir)
    options = [PGBACKREST_PROGRESS_OPTION, *state.plan["arguments"], *(["--delta"] if is_delta else [])]
    command = [*_AS_USER, "pgbackrest", f"--stanza={settings.source_stanza}", *options, "restore"]
    environment = {**os.environ, **settings.repository_environment}
    status, output = run_with_progress(
        command, f"Restoring {state.plan['backup']}", stdin=subprocess.DEVNULL, env=environment
    )
    if status:
        raise OperationError(f"pgBackRest could not restore {state.plan['backup']}: {output.strip()}")
    path = f"{settings.data_dir}/postgresql.auto.conf"
    with run_as_user(USER):
        replace_file(path, recovery.add_fetch_retries(read_text(path)), mode=0o600)


class LocalRestoreHost:
    """The host that this process runs on, as root. Every method can be interrupted and called again, and raises OperationError."""

    def __init__(self, settings: RestoreSettings) -> None:
        self.settings, self.server = settings, LocalPostgresServer(settings, SOCKET_DIR)
        self._data, self._state_file = settings.data_dir, f"{settings.state_dir}/state.json"
        self._declared = tuple(filter(None, (settings.data_dir, settings.wal_dir)))
        self._copy = f"{settings.data_dir}.incomplete"

    def run_pgbackrest(self, arguments: Sequence[str]) -> str:
        """Run pgBackRest for the stanza and return its output. Raises OperationError."""
        return run_as_postgres(
            "pgbackrest",
            f"--stanza={self.settings.source_stanza}",
            *arguments,
            environment=self.settings.repository_environment,
        )

    def read_catalog(self) -> catalog.BackupCatalog:
        """Return the contents of the cluster's repositories, or of a clone's source."""
        count = 1 if self.settings.clone else self.settings.repositories
        return catalog.read_catalog(self.run_pgbackrest, self.settings.source_stanza, range(1, count + 1))

    def gather_facts(self) -> restore_state.MemberFacts:
        """Return the facts that the restore is planned from. Raises OperationError."""
        state, opened = self.load_state(), self.is_open_to_clients()
        replaced = state.phase in restore_state.REPLACED and not opened
        kept = self._data + _format_pre_restore_suffix(state)
        original = kept if replaced and os.path.exists(kept) else self._data
        facts = {} if replaced and state.delta else _inspect_data_directory(self.server, original)
        facts |= {"opened": opened, "configured": os.path.exists(PATRONI_CONFIG)}
        return restore_state.MemberFacts(self.settings.name, state, promotable=self.settings.promotable, **facts)

    def load_state(self) -> RestoreState:
        """Return the recorded state."""
        text = read_text(self._state_file)
        try:
            return RestoreState(**json.loads(text)) if text else RestoreState()
        except (ValueError, TypeError) as error:
            raise OperationError(
                f"Cannot read {self._state_file}: {error}",
                "Check the file for signs of an unfinished restore, then delete it",
            ) from error

    def save_state(self, state: RestoreState) -> None:
        """Record a state atomically."""
        create_directories(self.settings.state_dir)
        replace_file(self._state_file, json.dumps(asdict(state), indent=2), mode=0o600)

    def is_open_to_clients(self) -> bool:
        """Return whether Patroni has started PostgreSQL on the verified data."""
        return self.load_state().phase == VERIFIED and os.path.exists(f"{self._data}/postmaster.opts")

    def find_data_directories(self, state: RestoreState) -> dict[str, str]:
        """Return the directories that the restore replaces, and their links in the data directory."""
        wanted = dict.fromkeys([*self._declared, *map(os.path.realpath, state.plan["tablespaces"])], "")
        # After the first plan, the links in the data directory may be those of the restored data.
        found = {**wanted, **(state.locations or find_linked_directories(self._data))}
        return {path: link for path, link in found.items() if not path.startswith(f"{self._data}/")}

    def _build_data_directories(self, state: RestoreState) -> DataDirectories:
        return DataDirectories(
            self._data, state.locations or self.find_data_directories(state), _format_pre_restore_suffix(state)
        )

    def require_directories_and_disk_space(self, state: RestoreState) -> None:
        """Raise OperationError if a required directory is missing or there is not enough disk space."""
        self._build_data_directories(state).require_space_and_ownership(
            state.plan["size"], keep=not state.delta, declared=self._declared
        )

    def move_data_aside(self, state: RestoreState) -> None:
        """Stop PostgreSQL, keep the original data unless this is a delta restore, and prepare the directories for new data."""
        # PostgreSQL can still be running if Patroni was paused or a trial recovery was interrupted.
        self.server.stop()
        directories = self._build_data_directories(state)
        # create-replica would mistake the restored WAL and tablespaces for those of its interrupted copy.
        self.cancel_replica_copy()
        directories.delete_directory(self._copy)
        if self.settings.clone:
            # The previous clone's WAL segments can have the same names as those of the next.
            with run_as_user(USER), contextlib.suppress(FileNotFoundError):
                shutil.rmtree(f"{self.settings.clone.spool_dir}/archive/{self.settings.stanza}")
        # Once the original is safe, the directory holds an earlier attempt. pgBackRest keeps the files whose checksums match.
        is_expendable = state.delta or os.path.exists(self._data + _format_pre_restore_suffix(state))
        reused = []
        if is_expendable and self.load_state().phase == RESTORING and _can_reuse_files(self._data):
            reused = [self._data, *map(os.path.realpath, state.plan["tablespaces"])]
        if state.delta:
            for path in state.locations:
                directories.create_directory(path, declared=path in self._declared)
                if path not in reused:
                    directories.delete_contents(path)
        else:
            with ProgressFile("Moving the current data aside"):
                directories.move_originals_aside(self._declared, reused)
        with run_as_user(USER), contextlib.suppress(FileNotFoundError):
            os.unlink(f"{self._data}/postmaster.pid")

    def start_replica_copy(self, state: RestoreState) -> bool:
        """Start restoring the backup next to the data directory. Return False if the host has files, which a rollback would need."""
        directories = self._build_data_directories(state)
        if not directories.is_empty_and_renamable():
            return False
        self.cancel_replica_copy()
        directories.delete_directory(self._copy)
        replica_copy.start_copy(self.settings.stanza, self._copy, state.plan)
        return True

    def cancel_replica_copy(self) -> None:
        """Stop that copy. create-replica deletes it later, together with its tablespaces and WAL, which it finds through the copy."""
        replica_copy.cancel_copy(self._copy)

    def approve_replica_copy(self, state: RestoreState) -> None:
        """Let Patroni create the replica from that copy."""
        replica_copy.approve_copy(self._copy, state.plan)

    def restore_backup(self, state: RestoreState) -> None:
        """Copy the backup into the directories."""
        IsolatedRecovery(self.settings).prepare_socket_and_log()
        _run_pgbackrest_restore(self.settings, state)
        if self.settings.wal_dir:
            account = pwd.getpwnam(USER)
            wal_directory.create_wal_directory(self._data, self.settings.wal_dir, account.pw_uid, account.pw_gid)

    def recover_and_verify(self, state: RestoreState) -> None:
        """Recover to the target in isolation, and run the probes."""
        IsolatedRecovery(self.settings).recover_and_verify(state)

    def reset_dcs(self) -> None:
        """Remove the cluster's state from the DCS."""
        deadline = Deadline(LEADER_SECONDS)
        with _connect_dcs() as keys:
            while lock := keys.get("leader"):
                if not deadline.wait_to_retry(1):
                    raise OperationError(
                        f"{lock.value} still holds the leader lock", "Stop Patroni on that host and rerun the playbook"
                    )
            keys.delete_all()
            # Without this record, patroni-start-check would conclude that etcd lost its keys, and wait for the stopped members.
            keys.put("status", '{"optime":0}')

    def move_data_back(self, state: RestoreState) -> None:
        """Replace the restored data with the original data."""
        self.server.stop()
        if state.locations:
            with ProgressFile("Rolling back to the original data"):
                self._build_data_directories(state).move_originals_back()


def run_step_and_record_phase(step: str, host: LocalRestoreHost, decided: RestoreState) -> bool:
    """Carry out a step of the decided restore on one host, and return whether anything changed. Raises OperationError."""
    state = host.load_state()
    known = state.id == decided.id
    if step in ("begin", "roll_back") and known and host.is_open_to_clients():
        raise restore_state.build_rollback_too_late_error(state)
    if step == "begin":
        kept = state if known else replace(decided, phase=PLANNED, dcs_reset=False, locations={})
        phase = PLANNED if kept.phase == PLANNED else RESTORING
        state = replace(kept, phase=phase, request=decided.request, plan=decided.plan)
        host.save_state(replace(state, locations=host.find_data_directories(state)))
    elif step == "roll_back":
        state = replace(
            state if known else replace(decided, locations={}), phase=ROLLING_BACK, dcs_reset=decided.dcs_reset
        )
        host.save_state(state)
        host.move_data_back(state)
        if state.dcs_reset:
            host.reset_dcs()
        host.save_state(replace(state, phase=ROLLED_BACK))
    elif step in ("serve", "finish"):
        phase = SERVING if step == "serve" else DONE
        host.save_state(replace(state if known else replace(decided, locations={}), phase=phase))
    elif not known:
        raise OperationError(f"This host has no record of restore {decided.id}", "Rerun the playbook")
    else:
        return _run_step_if_phase_allows(step, host, state)
    return True


def _run_step_if_phase_allows(step: str, host: LocalRestoreHost, state: RestoreState) -> bool:
    if step == "restore" and state.phase in (PLANNED, RESTORING):
        host.save_state(replace(state, phase=RESTORING))
        host.move_data_aside(state)
        host.restore_backup(state)
        host.save_state(replace(state, phase=RESTORED))
    elif step == "verify" and state.phase == RESTORED:
        if "source" in state.request:
            # A clone's SQL cannot be assumed to be repeatable, so an attempt that does not succeed starts from the backup again.
            host.save_state(replace(state, phase=RESTORING))
        try:
            host.recover_and_verify(state)
        except IncompleteRecoveryError:
            host.save_state(replace(state, phase=RESTORING))
            raise
        host.save_state(replace(state, phase=VERIFIED))
    elif step == "reset_dcs" and state.phase == VERIFIED:
        host.save_state(replace(state, dcs_reset=True))
        host.reset_dcs()
    elif step == "copy_replica" and state.phase == PLANNED and state.copied_backup != state.plan["backup"]:
        host.save_state(replace(state, copied_backup=""))
        if not host.start_replica_copy(state):
            return False
        host.save_state(replace(state, copied_backup=state.plan["backup"]))
    elif step == "set_aside" and state.phase == PLANNED:
        (host.approve_replica_copy if state.copied_backup == state.plan["backup"] else host.move_data_aside)(state)
        host.save_state(replace(state, phase=REBUILDING))
    else:
        return False
    return True


def _inspect_data_directory(server: LocalPostgresServer, data: str) -> dict[str, Any]:
    """Return the facts of the current or a preserved data directory."""
    if not os.path.exists(f"{data}/global/pg_control"):
        return {}
    facts: dict[str, Any] = {"protected": not os.path.exists(f"{data}/{clone.MARKER}")}
    with run_as_user(USER):
        names = recovery.ARCHIVE_SETTING.findall(read_text(f"{data}/postgresql.auto.conf"))
    try:
        lines = run_as_postgres(f"{server.settings.bin_dir}/pg_controldata", data).splitlines()
    except OperationError:
        # A damaged control file must not block the restore. The planner can work without these facts.
        return facts
    control = {key: value.strip() for key, _colon, value in (line.partition(":") for line in lines)}
    positions = (control["Latest checkpoint location"], control["Minimum recovery ending location"])
    numbers = (control["Latest checkpoint's TimeLineID"], control["Min recovery ending loc's timeline"])
    facts |= {
        "system_identifier": int(control["Database system identifier"]),
        "timeline": max(map(int, numbers)),
        "position": max(map(repository.parse_lsn, positions)),
        "primary": not os.path.exists(f"{data}/standby.signal"),
        "overrides": sorted({name.lower() for name in names}),
    }
    if control["Database cluster state"] == "in production":
        # A primary that has crashed has never archived its last segment.
        facts["position"] = UNKNOWN_POSITION
    # The control file lags behind a running server. An unresponsive server is treated as stopped.
    if data == server.settings.data_dir and server.is_running():
        with contextlib.suppress(OperationError):
            if facts["primary"]:
                with server.client.connect() as connection:
                    ((segment, position),) = connection.fetch_rows(_POSITION)
                facts["timeline"] = repository.parse_timeline(segment)
            else:
                position = server.client.fetch_value("SELECT pg_last_wal_replay_lsn() - '0/0'")
            facts |= {"position": int(position), "running": True}
    return facts


def list_disabled_roles(local: LocalRestoreHost) -> list[str]:
    """Return the roles that have neither a login nor a password in the data that will be replaced. Raises OperationError.

    The inventory no longer names a removed application, so only the running server knows that its user was locked. If it is not
    running, this returns the roles that an earlier attempt at the same restore has recorded.
    """
    # A stopped or unusable server must not block the restore.
    with contextlib.suppress(OperationError):
        return local.server.client.fetch_column(_RETIRED_ROLES)
    state = local.load_state()
    return [] if state.phase in (SERVING, DONE) else state.plan.get("retired_roles", [])


def _format_pre_restore_suffix(state: RestoreState) -> str:
    return f".before-{state.id}"
