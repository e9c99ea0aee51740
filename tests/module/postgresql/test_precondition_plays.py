# SPDX-License-Identifier: Apache-2.0
"""The plays that enforce and report the preconditions, run by Ansible against a real primary and a replica that is down."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

from support import ROOT
from support.servers.postgresql import run_fake_patroni

MEMBERS = [
    {"name": "node1", "role": "leader", "state": "running"},
    {"name": "node2", "role": "replica", "state": "start failed"},
]


def test_check_reports_and_restart_rejects_what_a_stopped_member_lacks(cluster, replica, tmp_path: Path) -> None:
    replica.stop()
    with (replica.directory / "postgresql.conf").open("a") as stream:
        stream.write("shared_preload_libraries = 'declared_meanwhile'\n")
    # Only the primary knows about this tablespace, so the replica must be queried a second time.
    space = cluster.directory / "space"
    space.mkdir()
    shutil.chown(space, cluster.directory.owner())
    cluster.primary.query(f"CREATE TABLESPACE space LOCATION '{space}'")
    space.rename(cluster.directory / "unmounted")

    (tmp_path / "secrets/tls").mkdir(parents=True)
    for name in ("valkey_admin.previous", "tls/rotation.json"):
        (tmp_path / "secrets" / name).touch()

    answers = {"/cluster": {"members": MEMBERS, "pause": True}, "/config": {}, "/history": []}
    with run_fake_patroni(cluster.certificates, answers) as url:
        hosts = {}
        for server in (cluster.primary, replica):
            config = tmp_path / f"{server.name}.yml"
            paths = {"bin_dir": str(cluster.programs.directory), "data_dir": str(server.directory)}
            config.write_text(json.dumps({"postgresql": paths}))
            login = {"login_unix_socket": str(server.directory), "login_port": server.port}
            queries = {
                "requirements": {"config_file": str(config), "system_user": cluster.directory.owner(), **login},
                "patroni": {
                    "url": url,
                    "ca_cert": str(cluster.certificates.ca),
                    "client_cert": str(cluster.certificates.pem),
                },
            }
            hosts[server.name] = {"cluster_address": "127.0.0.1", "loopback_queries": queries}
        output = run_plays(hosts, tmp_path, cluster.programs.environment)

    report, _unused, failure = output.partition("A precondition is not met")
    assert re.search(r"node2  \[startup_requirement\]\s+Found: +lacks the preloaded library declared_meanwhile", report)
    assert re.search(r"node2  \[startup_requirement\]\s+Found: +lacks the tablespace directory", report)
    for kind in ("password", "certificate"):
        assert re.search(rf"secret store  \[operation_unfinished\]\s+Found: +A {kind} rotation is unfinished", report)
    assert "Repair started" in report
    failure = " ".join(failure.split())
    for text in ("Patroni is paused", "node2: lacks the preloaded library", "node2: lacks the tablespace", "site.yml"):
        assert text in failure
    assert "Restart started" not in output


def run_plays(hosts: dict, directory: Path, environment: dict[str, str]) -> str:
    """Run the check and the preconditions of a repair and of a restart, and return the output."""
    variables = {
        "ansible_connection": "local",
        "ansible_become": False,
        "ansible_python_interpreter": sys.executable,
        "cluster_name": "lab",
        "cluster_secrets_dir": str(directory / "secrets"),
    }
    (directory / "hosts.json").write_text(json.dumps({"postgresql": {"hosts": hosts, "vars": variables}}))
    (directory / "play.yml").write_text(f"""
- hosts: all
  tasks:
    - import_role: {{name: holdfast.persistence.cluster, tasks_from: resolve.yml}}
    - set_fact:
        __options: {{}}
        cluster_plan: "{{{{ cluster_plan | combine(
          {{'platform': {{}}, 'checks': cluster_plan.checks | combine({{'queries': loopback_queries}})}}) }}}}"
- import_playbook: {ROOT}/playbooks/_common/status.yml
  vars: {{__include: {{details: true, checks: true}}, __report: {{view: check, fail_on: none}}}}
- {{import_playbook: {ROOT}/playbooks/_common/preconditions.yml, vars: {{__action: reconfigure}}}}
- {{hosts: all, tasks: [debug: {{msg: Repair started}}]}}
- {{import_playbook: {ROOT}/playbooks/_common/preconditions.yml, vars: {{__action: restart}}}}
- {{hosts: all, tasks: [debug: {{msg: Restart started}}]}}
""")
    done = subprocess.run(
        [Path(sys.executable).parent / "ansible-playbook", "-i", directory / "hosts.json", directory / "play.yml"],
        env={**os.environ, **environment, "ANSIBLE_CONFIG": str(ROOT / "ansible.cfg")},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    print(done.stdout, done.stderr)
    return done.stdout
