#!/usr/bin/env bash
# SPDX-License-Identifier: Apache-2.0
# Reloading Patroni to change the watchdog mode from automatic to required does not open a newly available device.
#
# Patroni 4.0.7 (PyPI), with its own testing driver. A member that was once the leader without a device keeps a null driver.
# After the reload it reports an unusable watchdog, and activation fails with "Configuration requires watchdog, but watchdog could not
# be configured". Changing any driver option, even an unknown one, makes it open the device.
#
# Output: {'healthy': False, 'after the mode change': False, 'after an option change': True}. Exits with 1 if that changes.
set -euo pipefail
work=$(mktemp --directory)
trap 'rm -rf "$work"' EXIT
python3 -m pip install --quiet --no-warn-conflicts --disable-pip-version-check --root-user-action=ignore --target "$work" patroni==4.0.7
PYTHONPATH=$work python3 - "$work/device" << 'PY'
import pathlib, sys
from patroni.watchdog import Watchdog


def config(**options):
    return {"ttl": 30, "loop_wait": 10, "watchdog": {"driver": "testing", "device": sys.argv[1], **options}}


watchdog = Watchdog(config(mode="automatic"))
watchdog.activate()
watchdog.disable()
pathlib.Path(sys.argv[1]).touch()
watchdog.reload_config(config(mode="required"))
seen = {"healthy": watchdog.is_healthy, "after the mode change": watchdog.activate()}
watchdog.disable()
watchdog.reload_config(config(mode="required", unknown=True))
seen["after an option change"] = watchdog.activate()
print(seen)
sys.exit(list(seen.values()) != [False, False, True])
PY
