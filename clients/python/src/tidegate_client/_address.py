"""Turns the address of a client into its key. One subscriber usually has a whole IPv6 /64."""

import re
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network

from ._decision import TidegateError

WITH_PORT = re.compile(r"\[([^\]]*)\](?::\d{1,5})?|(\d+\.\d+\.\d+\.\d+):\d{1,5}")

Proxies = int | list[IPv4Network | IPv6Network]


def parse_proxies(value: object) -> Proxies:
    if type(value) is int and 0 <= value <= 16:
        return value
    expected = 'trust_proxy must be a whole number from 0 to 16, or a list of IP ranges such as ["10.0.0.0/8"]'
    if not (isinstance(value, list | tuple) and value):
        raise ValueError(f"{expected}, got {value!r}")
    try:
        return [ip_network(str(entry)) for entry in value]
    except ValueError as error:
        raise ValueError(f"{expected}: {error}") from None


def client_address(peer: str, forwarded_for: str, proxies: Proxies) -> tuple[str, bool]:
    """Returns the address, and whether it is that of a trusted proxy.

    Each proxy appends its peer. The client may have written the entries before these.
    """
    hops = [*forwarded_for.split(","), peer] if forwarded_for else [peer]
    if isinstance(proxies, int):
        return hops[max(0, len(hops) - 1 - proxies)], len(hops) <= proxies
    for hop in reversed(hops):
        address = parse_address(hop)
        # Not ipv4_inside: the user of a tunnel may choose that address.
        address = getattr(address, "ipv4_mapped", None) or address
        if not any(address in network for network in proxies):
            return hop, False
    return hops[0], True


def is_untrusted_proxy(peer: str, forwarded_for: str, proxies: Proxies) -> bool:
    """Whether the peer has sent X-Forwarded-For, but counts as the client itself."""
    if not forwarded_for or client_address(peer, forwarded_for, proxies) != (peer, False):
        return False
    # uvicorn and Werkzeug's ProxyFix replace the peer by an entry of the header, and leave the header in place.
    return bare_address(peer) not in map(bare_address, forwarded_for.split(","))


def bare_address(text: str) -> str:
    """Drops brackets, a port and a zone."""
    match = WITH_PORT.fullmatch(text.strip())
    return ((match[1] or match[2] or "") if match else text.strip()).partition("%")[0]


def parse_address(text: str) -> IPv4Address | IPv6Address:
    try:
        return ip_address(bare_address(text))
    except ValueError:
        remedy = "behind a proxy, set trust_proxy; without an IP address, pass a key function"
        raise TidegateError(f"key must come from an IPv4 or IPv6 address, got {text[:60]!r}; {remedy}") from None


def address_key(text: str, ipv6_prefix: int) -> str:
    address = parse_address(text)
    if ipv4 := address if isinstance(address, IPv4Address) else ipv4_inside(address):
        return str(ipv4)
    return str(IPv6Network((address, ipv6_prefix), strict=False)).removesuffix("/128")


def ipv4_inside(address: IPv6Address) -> IPv4Address | None:
    """Otherwise all clients of a translator would share one limit."""
    number, packed = int(address), address.packed
    if number >> 80 == 0x64_FF9B_0001:
        # Local NAT64, RFC 8215 and RFC 6052: the zeros after the IPv4 address show the length of the prefix.
        rest = packed[6:8] + packed[9:]
        start = next((at for at in (0, 1, 2) if not any(rest[at + 4 :])), 5)
        return IPv4Address(rest[start : start + 4])
    is_compatible = 0xFFFF < number < 1 << 32
    # Mapped, translated, NAT64.
    if is_compatible or number >> 32 in (0xFFFF, 0xFFFF_0000, 0x64_FF9B << 64):
        return IPv4Address(packed[12:])
    return address.teredo[1] if address.teredo else address.sixtofour
