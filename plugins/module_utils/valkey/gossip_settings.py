# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Compute the temporary gossip settings for cluster formation, and recover the originals after an interruption. No I/O.

Nodes discover each other through pings, so the ping interval limits how fast a cluster forms. The hidden `cluster-ping-interval`
setting controls how often a node pings each peer, in milliseconds; the default of 0 selects the built-in rate. Both the number and
the size of pings grow with the cluster, so larger clusters use a longer interval.

During formation, `repl-diskless-sync-delay` is set to 0 and its original value in seconds is added to the interval. A later run can
therefore restore both settings from the interval alone. The shortened node timeout (membership.GossipTuner) encodes its original
value in a similar way. None of these values is written to the configuration files.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from .topology import parse_pairs

PING_INTERVAL = "cluster-ping-interval"
SYNC_DELAY = "repl-diskless-sync-delay"
NODE_TIMEOUT = "cluster-node-timeout"
DEFAULT_INTERVAL = 0
INTERVAL_STEP = 200
MAX_STEPS = 10
# Avoids round numbers, which an operator might have configured.
MARKER_OFFSET = 7
MAX_SYNC_DELAY = 60
# Added to the interval while the timeout is shortened.
SHORTENED_OFFSET = 100
# The short timeout is this value plus the original in tenths of a second.
SHORT_TIMEOUT_BASE = 500
# The timeouts that can be shortened, in tenths of a second. Lower values are already short enough.
ENCODABLE_TIMEOUTS = range(12, 601)
# The interval in milliseconds is the squared node count divided by this value. Measured with 60, 120 and 200 nodes on two cores:
# doubling the ping rate costs more time than it saves, and halving it delays role changes.
NODES_SQUARED = 25
# The divisor with TLS. At the fastest rate, 46 nodes on 23 hosts sharing two cores marked each other as failed.
NODES_SQUARED_WITH_TLS = 2


def _compute_ping_multiplier(nodes: int, tls: bool) -> int:
    return max(1, min(MAX_STEPS, nodes * nodes // (NODES_SQUARED_WITH_TLS if tls else NODES_SQUARED) // INTERVAL_STEP))


def compute_ping_interval(nodes: int, delay: int, *, tls: bool = False) -> int:
    """Return the ping interval in milliseconds for a cluster size and a sync delay in seconds."""
    return _compute_ping_multiplier(nodes, tls) * INTERVAL_STEP + MARKER_OFFSET + delay


def can_shorten_node_timeout(nodes: int, *, tls: bool = False) -> bool:
    """Return whether the cluster is small enough for the fastest ping rate, and therefore for a shortened node timeout."""
    return _compute_ping_multiplier(nodes, tls) == 1


def _decode_ping_interval(value: int) -> int | None:
    """Return the value encoded in a temporary interval, or None for any other interval."""
    rest = value % INTERVAL_STEP - MARKER_OFFSET
    is_temporary = (
        INTERVAL_STEP <= value < (MAX_STEPS + 1) * INTERVAL_STEP
        and rest >= 0
        and rest % SHORTENED_OFFSET <= MAX_SYNC_DELAY
    )
    return rest if is_temporary else None


def decode_original_sync_delay(reply: Sequence[str]) -> int | None:
    """Decode the original sync delay from a CONFIG GET reply. Return None if gossip is not accelerated."""
    value = parse_pairs(reply).get(PING_INTERVAL)
    rest = None if value is None else _decode_ping_interval(int(value))
    return None if rest is None else rest % SHORTENED_OFFSET


def encode_short_node_timeout(timeout: int) -> int | None:
    """Return the short timeout in milliseconds that encodes the given timeout, or None if it cannot be encoded."""
    tenths, rest = divmod(timeout, 100)
    return None if rest or tenths not in ENCODABLE_TIMEOUTS else SHORT_TIMEOUT_BASE + tenths


@dataclass(frozen=True)
class GossipTimeouts:
    """The current ping interval and node timeout of a server with accelerated gossip, in milliseconds."""

    interval: int
    current_timeout: int

    @property
    def is_timeout_shortened(self) -> bool:
        """Whether the node timeout is currently shortened."""
        return (_decode_ping_interval(self.interval) or 0) >= SHORTENED_OFFSET

    @property
    def original_timeout(self) -> int:
        """The original node timeout."""
        return (self.current_timeout - SHORT_TIMEOUT_BASE) * 100 if self.is_timeout_shortened else self.current_timeout

    @property
    def short_timeout(self) -> int | None:
        """The short timeout that encodes the original."""
        return encode_short_node_timeout(self.original_timeout)
