# SPDX-License-Identifier: Apache-2.0
"""A lab that an earlier release made gets this one while applications work: none of them sees an error.

`make upgraded FROM=TAG` makes that lab and runs this.
The cluster keeps its one authority until `rotate_certificates.yml` brings the second.
"""

from __future__ import annotations

from lab_access import Lab
from test_rotation import CERTIFICATES, authorities, check, clients, data, play, started, unchanged

__all__ = ["data"]


def test_the_lab_of_an_earlier_release_is_upgraded_under_load(lab: Lab) -> None:
    assert not (lab.secrets / "tls/clients-ca.crt").exists()
    before = authorities(lab)
    postmasters = {name: times.splitlines()[0] for name, times in started(lab).items()}
    with clients(lab):
        play("playbooks/site.yml")
    assert authorities(lab) == before
    assert {name: times.splitlines()[0] for name, times in started(lab).items()} == postmasters
    unchanged()
    check("critical")


def test_one_authority_becomes_two_under_load(lab: Lab) -> None:
    (old,) = authorities(lab)
    for step in ("begin", "switch", "finish"):
        with clients(lab):
            play(CERTIFICATES, "--extra-vars", f"rotate_certificates_ca={step}")
    assert old not in authorities(lab)
    assert old in (lab.secrets / "tls/clients-ca.crt").read_text()
    # reserved_connections, new since 0.1, waits for update.yml, which is a warning.
    check("critical")
