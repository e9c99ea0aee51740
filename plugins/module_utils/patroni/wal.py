# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Find the end of the WAL in a stopped server's data directory.

pg_controldata shows only the last checkpoint, and pg_waldump omits an incomplete record, which replicas may have received.
Sources: src/include/access/xlog_internal.h and xlogrecord.h of PostgreSQL 15 to 18. Numbers are in the machine's byte order.
"""

from __future__ import annotations

import os
import re
import struct
from pathlib import Path

from .outdated_data import WalPosition

PAGE_BYTES = 8192
# XLogPageHeaderData: the page's LSN, and the remaining length of a record that began on an earlier page.
PAGE = struct.Struct("=8xQI4x")
LONG_PAGE_HEADER_BYTES = 40
# XLogRecord: total length, LSN of the previous record, flags and resource manager.
RECORD = struct.Struct("=I4xQBB6x")
MAXIMUM_RECORD_BYTES = 1 << 30
# XLOG_SWITCH of RM_XLOG_ID. The rest of the segment is unused.
SWITCH = (0x40, 0)


def read_wal_end_position(directory: Path) -> WalPosition:
    """Return the end of the WAL in a pg_wal directory, or zeros if there is none. Raises OSError."""
    names = os.listdir(directory) if directory.exists() else []
    for name in sorted((name for name in names if re.fullmatch("[0-9A-F]{24}", name)), reverse=True):
        with (directory / name).open("rb") as stream:
            size = os.fstat(stream.fileno()).st_size
            start = (int(name[8:16], 16) << 32) + int(name[16:], 16) * size
            last = None
            for address in range(start, start + size - PAGE_BYTES + 1, PAGE_BYTES):
                page = stream.read(PAGE_BYTES)
                # A page that has not been written holds zeros, or the address that it had before the segment was recycled.
                if PAGE.unpack_from(page)[0] != address:
                    break
                last = page
        if last:
            return WalPosition(int(name[:8], 16), _find_wal_end_lsn(last, size))
    return WalPosition()


def _find_wal_end_lsn(page: bytes, segment_bytes: int) -> int:
    address, continued = PAGE.unpack_from(page)
    offset = (PAGE.size if address % segment_bytes else LONG_PAGE_HEADER_BYTES) + _align_to_8_bytes(continued)
    segment_end = int(address - address % segment_bytes + segment_bytes)
    # A switch record is only a header, and can begin on the previous page. Its last 8 bytes are the flags, zero padding and the CRC.
    if continued in (8, 16) and page[offset - 8 : offset - 4] == bytes((*SWITCH, 0, 0)) and not any(page[offset:]):
        return segment_end
    while offset < PAGE_BYTES:
        length, previous, flags, manager = RECORD.unpack_from(page + bytes(RECORD.size), offset)
        # A replica leaves old contents after the last record. A header at the end of the page is too short to verify.
        is_linked = offset + RECORD.size > PAGE_BYTES or 0 < address + offset - previous <= MAXIMUM_RECORD_BYTES
        if length < RECORD.size or not is_linked:
            break
        if (flags & 0xF0, manager) == SWITCH:
            return segment_end
        offset += _align_to_8_bytes(length)
    return int(address + min(offset, PAGE_BYTES))


def _align_to_8_bytes(length: int) -> int:
    return (length + 7) & ~7
