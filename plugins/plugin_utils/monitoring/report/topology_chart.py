# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Draw hosts by zone, with their services and replication links. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from ....module_utils.formatting import format_size
from .drawing import Chart, SvgElement, draw_box, draw_cross, draw_dot, draw_path, draw_text, estimate_text_width

StatusData = Mapping[str, Any]
LEADER, REPLICA, RUNNING, FAILED = "leads", "follows", "runs", "broken"
WORKING_STATES = ("streaming", "running", "in archive recovery")
CARD, PAD, ROW, TITLE, ZONE, BUS = 214.0, 12.0, 20.0, 34.0, 24.0, 30.0


@dataclass(frozen=True)
class ServiceStatusLine:
    """A host's role in one component. `state` is LEADER, REPLICA, RUNNING or FAILED, and `text` is the label."""

    state: str
    text: str


@dataclass(frozen=True)
class HostCard:
    """A host card. `lag_label` is the PostgreSQL replication lag (empty unless it is a replica), and `is_leader` marks the leader."""

    name: str
    address: str
    zone: str
    lines: tuple[ServiceStatusLine, ...]
    error: str = ""
    is_leader: bool = False
    lag_label: str = ""
    is_failed: bool = False


def build_host_cards(model: StatusData) -> list[HostCard]:
    """Return the hosts from a build_cluster_status result, grouped by zone."""
    zones = list(dict.fromkeys(host["zone"] for host in model["hosts"]))
    hosts = sorted(model["hosts"], key=lambda host: zones.index(host["zone"]))
    return [_build_host_card(model, host) for host in hosts]


def _build_host_card(model: StatusData, host: StatusData) -> HostCard:
    name = host["name"]
    members = {member["name"]: member for member in (model["patroni"] or {}).get("members", [])}
    member = members.get(name)
    is_leader = member is not None and _is_leader(member)
    is_replica = member is not None and not is_leader
    working = member is not None and member["state"] in WORKING_STATES
    lag = format_size(member["lag"]) if member and member["lag"] is not None else "? bytes"
    return HostCard(
        name=name,
        address=host["address"],
        zone=host["zone"],
        lines=tuple(_list_service_lines(model, host, member)),
        error=host["error"] or "",
        is_leader=is_leader,
        lag_label=(lag if working else member["state"]) if member and is_replica else "",
        is_failed=is_replica and not working,
    )


def _is_leader(member: StatusData) -> bool:
    return member["role"] in ("leader", "standby_leader")


def _list_service_lines(model: StatusData, host: StatusData, member: StatusData | None) -> Iterator[ServiceStatusLine]:
    name = host["name"]
    if member:
        yield _describe_postgresql_member(member)
    etcd = model["etcd"] or {"members": [], "leader": ""}
    for one in etcd["members"]:
        if one["name"] == name:
            state = FAILED if one["error"] else LEADER if name == etcd["leader"] else REPLICA
            yield ServiceStatusLine(
                state, {FAILED: "etcd: no response", LEADER: "etcd leader"}.get(state, "etcd member")
            )
    valkey = (model["valkey"] or {"nodes": []})["nodes"]
    hosts = {node["id"]: node["host"] for node in valkey}
    for node in sorted(valkey, key=lambda node: node["port"]):
        if node["host"] == name:
            yield _describe_valkey_node(node, hosts)
    for route in model["routing"]:
        if route["balancer"] == name:
            to = ", ".join(route["routes"]["read_write"]) if not route["error"] else ""
            yield ServiceStatusLine(
                RUNNING if to else FAILED, f"writes go to {to}" if to else "HAProxy: no write backend"
            )
    for answer in model["backup"]:
        if answer["host"] == name:
            yield ServiceStatusLine(FAILED if answer["errors"] else RUNNING, "backups")
    if name in model["vip"]["holders"]:
        yield ServiceStatusLine(RUNNING, f"VIP {model['vip']['address']}")
    for unit in host["units"]:
        if unit["state"] != "active":
            yield ServiceStatusLine(FAILED, f"{unit['name'].removesuffix('.service')} {unit['state']}")


def _describe_postgresql_member(member: StatusData) -> ServiceStatusLine:
    if _is_leader(member):
        return ServiceStatusLine(
            LEADER, "PostgreSQL primary" if member["role"] == "leader" else "PostgreSQL standby leader"
        )
    working = member["state"] in WORKING_STATES
    kind = {"sync_standby": "synchronous replica", "quorum_standby": "quorum replica"}.get(member["role"], "replica")
    return ServiceStatusLine(
        REPLICA if working else FAILED, f"PostgreSQL {kind}" if working else f"PostgreSQL {member['state']}"
    )


def _describe_valkey_node(node: StatusData, hosts: Mapping[str, str]) -> ServiceStatusLine:
    if node["error"]:
        return ServiceStatusLine(FAILED, f"Valkey {node['port']}: no response")
    if node["role"] == "replica":
        down = node["link_up"] is False
        of = hosts.get(node["primary"], "?")
        return ServiceStatusLine(
            FAILED if down else REPLICA, f"Valkey {node['port']} {'no link to' if down else 'replica of'} {of}"
        )
    return ServiceStatusLine(LEADER, f"Valkey {node['port']} primary")


@dataclass(frozen=True)
class GridCell:
    """A host's position in the grid."""

    card: HostCard
    band: int
    column: int


def lay_out_grid(found: Sequence[HostCard], columns: int) -> list[GridCell]:
    """Lay out hosts in a grid, starting a new row if that avoids splitting a zone."""
    result: list[GridCell] = []
    band = column = 0
    for index, host_card in enumerate(found):
        new = index == 0 or found[index - 1].zone != host_card.zone
        rest = sum(other.zone == host_card.zone for other in found[index:])
        if column == columns or (new and column and host_card.zone and column + rest > columns >= rest):
            band, column = band + 1, 0
        result.append(GridCell(host_card, band, column))
        column += 1
    return result


def draw_chart(model: StatusData, width: float) -> Chart:
    """Draw the topology from a build_cluster_status result."""
    return draw_host_cards(build_host_cards(model), width)


def draw_host_cards(found: Sequence[HostCard], width: float) -> Chart:
    """Draw zones as frames and hosts as cards, with arrows from the primary to its replicas."""
    columns = max(1, min(len(found), int(width // CARD)))
    grid = lay_out_grid(found, columns)
    bands = max((cell.band for cell in grid), default=-1) + 1
    streams = any(host_card.lag_label for host_card in found)
    # With multiple rows, reserve a gutter for the replication line that connects them.
    gutter = 14.0 if bands > 1 and streams else 0.0
    column = (width - gutter) / columns
    tops, top = [], 0.0
    for band in range(bands):
        tops.append(top)
        top += _measure_row_height([cell.card for cell in grid if cell.band == band], streams)
    shapes: list[SvgElement] = []
    for band in range(bands):
        row = [cell for cell in grid if cell.band == band]
        height = _measure_row_height([cell.card for cell in row], streams)
        shapes += _draw_zone_frames(
            row, gutter, column, tops[band] + (BUS if streams else 0), height - (BUS if streams else 0) - PAD
        )
        for cell in row:
            card_top = tops[band] + (BUS if streams else 0) + _get_zone_label_height([cell.card for cell in row])
            x = gutter + cell.column * column + PAD / 2 + 4
            shapes += _draw_host_card(
                cell.card, x, card_top, column - PAD - 8, tops[band] + height - PAD - 8 - card_top
            )
    if streams:
        shapes += _draw_replication_arrows(grid, tops, gutter, column)
    return Chart(width, max(top, 1.0), _describe_topology(found), tuple(shapes))


def _get_zone_label_height(row: Sequence[HostCard]) -> float:
    return ZONE if any(host_card.zone for host_card in row) else 8.0


def _measure_row_height(row: Sequence[HostCard], streams: bool) -> float:
    lines = max((len(host_card.lines) + bool(host_card.error) for host_card in row), default=0)
    return (BUS if streams else 0) + _get_zone_label_height(row) + TITLE + lines * ROW + 8 + PAD + 8


def _draw_zone_frames(
    row: Sequence[GridCell], gutter: float, column: float, top: float, height: float
) -> Iterator[SvgElement]:
    """Draw a frame around each zone's hosts."""
    for zone in dict.fromkeys(cell.card.zone for cell in row):
        columns = [cell.column for cell in row if cell.card.zone == zone]
        x, wide = gutter + min(columns) * column + PAD / 4, len(columns) * column - PAD / 2
        if zone:
            yield draw_box(x, top, wide, height, "zone", corner=10)
            yield draw_text(x + 12, top + 16, zone, "small muted", max_width=wide - 24, size=11)


def _draw_host_card(host_card: HostCard, x: float, y: float, width: float, height: float) -> Iterator[SvgElement]:
    yield draw_box(x, y, width, height, "card lost" if host_card.error else "card", title=host_card.error, corner=6)
    yield draw_text(x + 12, y + 22, host_card.name, "name", max_width=width - 24, size=14)
    if estimate_text_width(host_card.name, 15) + estimate_text_width(host_card.address, 11) + 32 < width:
        yield draw_text(x + width - 12, y + 22, host_card.address, "small muted", anchor="end", size=11)
    lines = [*([ServiceStatusLine(FAILED, "no response")] if host_card.error else []), *host_card.lines]
    for number, line in enumerate(lines):
        middle = y + TITLE + number * ROW + 8
        yield draw_state_marker(x + 17, middle, line.state)
        yield draw_text(x + 30, middle + 4, line.text, "bad" if line.state == FAILED else "text", max_width=width - 38)


def draw_state_marker(x: float, y: float, state: str) -> SvgElement:
    """Return a state marker: a filled circle for a leader, a ring for a replica, a dot for running, or a cross for failed."""
    if state == FAILED:
        return draw_cross(x, y, 4, "cross")
    return draw_dot(x, y, 2 if state == RUNNING else 4.5, {LEADER: "disc", REPLICA: "ring", RUNNING: "disc"}[state])


def _draw_replication_arrows(
    grid: Sequence[GridCell], tops: Sequence[float], gutter: float, column: float
) -> Iterator[SvgElement]:
    """Draw an arrow from the primary to each replica, labeled with its lag."""
    leaders = [cell for cell in grid if cell.card.is_leader]
    replicas = [cell for cell in grid if cell.card.lag_label]
    if not leaders:
        return
    leader = leaders[0]

    def get_center_x(cell: GridCell) -> float:
        return gutter + (cell.column + 0.5) * column

    def get_connector_y(band: int) -> float:
        return tops[band] + 8

    def get_card_top(cell: GridCell) -> float:
        row = [other.card for other in grid if other.band == cell.band]
        return tops[cell.band] + BUS + _get_zone_label_height(row)

    origin = (get_center_x(leader), get_connector_y(leader.band))
    yield draw_path([(get_center_x(leader), get_card_top(leader)), origin], "stream")
    for cell in replicas:
        x, y, end = get_center_x(cell), get_connector_y(cell.band), get_card_top(cell) - 1
        is_failed, lag = cell.card.is_failed, cell.card.lag_label
        # A line to another row passes through the gutter.
        detour = [] if cell.band == leader.band else [(4.0, origin[1]), (4.0, y)]
        tooltip = f"{leader.card.name} to {cell.card.name}: {lag}"
        yield draw_path([origin, *detour, (x, y), (x, end)], "stream cut" if is_failed else "stream", title=tooltip)
        yield draw_path([(x - 4, end - 6), (x, end), (x + 4, end - 6)], "arrow lost" if is_failed else "arrow")
        label, css_class = (lag, "small bad") if is_failed else (f"{lag} behind", "small text")
        yield draw_text(x + 8, y + 16, label, css_class, size=11)


def _describe_topology(found: Sequence[HostCard]) -> str:
    leader = next((host_card.name for host_card in found if host_card.is_leader), "none")
    replicas = [f"{host_card.name} ({host_card.lag_label})" for host_card in found if host_card.lag_label]
    return f"{len(found)} hosts. PostgreSQL leader: {leader}. Replicas: {', '.join(replicas) or 'none'}."
