"""Finds the IP address of a request's client behind named proxies, and turns it into a key."""

import re
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network
from typing import Literal, NamedTuple

from .._errors import TidegateError
from .embedded_ipv4 import embedded_ipv4
from .origin import Origin

MAX_PROXIES = 16

BRACKETED_IPV6 = re.compile(r"\[(?P<address>[^\]]*)\](?::\d{1,5})?")
IPV4_WITH_PORT = re.compile(r"(?P<address>\d+\.\d+\.\d+\.\d+):\d{1,5}")

Proxies = int | list[IPv4Network | IPv6Network] | None
"""The trusted proxies: their number, their IP ranges, or None for the default rule."""

type Doubt = Literal["named", "silent", "unknown", "direct", "relayed"]
"""Why an address may be a proxy's: a setting names it, it writes no header, or it has forwarded for another. Or it is
merely private, and belongs to the peer or comes from a header."""


class ClientAddress(NamedTuple):
    """The address that counts as the client of a request."""

    address: str
    doubt: Doubt | None = None
    depth: int = 1
    """The number of proxies, if this address is one of them."""


def parse_proxies(value: object) -> Proxies:
    """Validate the option `trust_proxy`."""
    if value is None:
        return None
    if type(value) is int and 0 <= value <= MAX_PROXIES:
        return value

    expected = (
        f'trust_proxy must be a whole number from 0 to {MAX_PROXIES}, or a list of IP ranges such as ["10.0.0.0/8"]'
    )
    if not (isinstance(value, list | tuple) and value):
        raise ValueError(f"{expected}, got {value!r}")
    try:
        ranges = [ip_network(str(entry)) for entry in value]
    except ValueError as error:
        raise ValueError(f"{expected}: {error}") from None
    # A range of all addresses names nobody: it would let every client choose its address.
    return None if any(network.prefixlen == 0 for network in ranges) else ranges


def find_client(origin: Origin, proxies: int | list[IPv4Network | IPv6Network]) -> ClientAddress:
    """Return the last hop that is not a trusted proxy.

    Each proxy appends its peer to X-Forwarded-For. The client may have forged the entries before those.
    """
    hops = [*origin.forwarded_for.split(","), origin.peer] if origin.forwarded_for else [origin.peer]
    untrusted = _without_trusted(hops, proxies)
    return ClientAddress(untrusted[-1]) if untrusted else ClientAddress(hops[0], "named")


def forwards_for_others(origin: Origin) -> bool:
    """Return whether the peer has sent X-Forwarded-For, and is not in it."""
    # uvicorn and Werkzeug's ProxyFix replace the peer by an entry of the header, and leave the header in place. So a
    # peer that appears in the header is the real client, and no proxy.
    return bool(origin.forwarded_for) and _strip(origin.peer) not in map(_strip, origin.forwarded_for.split(","))


def address_key(hop: str, ipv6_prefix: int) -> str:
    """Return an IPv4 address, or the prefix of an IPv6 address: one subscriber usually has a whole /64."""
    address = _parse(hop)
    if isinstance(address, IPv4Address):
        return str(address)
    # By their prefix, all clients of a translator or a tunnel would share one limit.
    if embedded := embedded_ipv4(address):
        return str(embedded)
    return str(IPv6Network((address, ipv6_prefix), strict=False)).removesuffix("/128")


def _without_trusted(hops: list[str], proxies: int | list[IPv4Network | IPv6Network]) -> list[str]:
    """Drop the trusted proxies from the end."""
    if isinstance(proxies, int):
        return hops[: max(len(hops) - proxies, 0)]

    remaining = hops.copy()
    while remaining and is_in_ranges(_parse(remaining[-1]), proxies):
        remaining.pop()
    return remaining


def is_in_ranges(address: IPv4Address | IPv6Address, ranges: list[IPv4Network | IPv6Network]) -> bool:
    """Return whether one of the ranges has an address."""
    # Other embedded addresses earn no trust, because the user of a tunnel may choose them.
    if isinstance(address, IPv6Address) and address.ipv4_mapped:
        address = address.ipv4_mapped
    return any(address in network for network in ranges)


def parse_hop(hop: str) -> IPv4Address | IPv6Address | None:
    """Return None if a hop is no IP address."""
    try:
        return ip_address(_strip(hop))
    except ValueError:
        return None


def _parse(hop: str) -> IPv4Address | IPv6Address:
    address = parse_hop(hop)
    if address is None:
        remedy = "behind a proxy, set trust_proxy; without an IP address, pass a key function"
        raise TidegateError(f"key must come from an IPv4 or IPv6 address, got {hop[:60]!r}; {remedy}")
    return address


def _strip(hop: str) -> str:
    """Drop spaces, brackets, a port and a zone."""
    address = hop.strip()
    if match := BRACKETED_IPV6.fullmatch(address) or IPV4_WITH_PORT.fullmatch(address):
        address = match["address"]
    return address.partition("%")[0]
