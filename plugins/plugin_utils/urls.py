# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Parse addresses and build host URLs. No I/O."""

from __future__ import annotations

import ipaddress


def parse_ip_address(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    """Parse an IP address, or return None if it is invalid."""
    try:
        return ipaddress.ip_address(text)
    except ValueError:
        return None


def format_uri_host(address: str) -> str:
    """Format an address for use in a URL, with IPv6 addresses in brackets (RFC 3986, section 3.2.2)."""
    return f"[{address}]" if ":" in address and not address.startswith("[") else address


def format_url(address: str, port: int | str, scheme: str = "https") -> str:
    """Return the URL for an address and port."""
    return f"{scheme}://{format_uri_host(address)}:{port}"
