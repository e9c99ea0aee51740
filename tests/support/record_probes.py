# SPDX-License-Identifier: Apache-2.0
"""Record the probe results of a running lab for support.recorded_run. It runs preflight.yml, which changes no host."""

from __future__ import annotations

import json

from support.lab import Lab
from support.recorded_run import CERTIFICATES, RECORDING


def main() -> None:
    lab = Lab.load()
    probes = {
        host: {key: value for key, value in result.items() if key != "invocation" and not key.startswith("_")}
        for host, _task, result in lab.play("preflight").results
        if "listeners" in result
    }
    assert probes.keys() == lab.all_hosts.keys(), f"Expected a probe of every host, got {sorted(probes)}"
    recording = {
        "network": lab.vip.rpartition(".")[0],
        "certificates": {name: (lab.exported / name).read_text(encoding="utf-8") for name in CERTIFICATES},
        "probes": probes,
    }
    RECORDING.write_text(json.dumps(recording, indent=1, sort_keys=True) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
