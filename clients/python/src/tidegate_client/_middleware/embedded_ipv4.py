"""Finds the IPv4 address inside the IPv6 address of a translator or a tunnel."""

from ipaddress import IPv4Address, IPv6Address, IPv6Network

# The addresses in these ranges end with an IPv4 address.
IPV4_MAPPED = IPv6Network("::ffff:0:0/96")
IPV4_TRANSLATED = IPv6Network("::ffff:0:0:0/96")
NAT64 = IPv6Network("64:ff9b::/96")
IPV4_COMPATIBLE = IPv6Network("::/96")
# These are the exception: ::1 is the loopback address, and not 0.0.0.1.
NOT_IPV4_COMPATIBLE = IPv6Network("::/112")
# In this range, the position of the IPv4 address varies.
LOCAL_NAT64 = IPv6Network("64:ff9b:1::/48")
RESERVED_OCTET = 8
IPV4_OCTETS = 4


def embedded_ipv4(address: IPv6Address) -> IPv4Address | None:
    """Return the IPv4 address of the client, or None for an ordinary IPv6 address."""
    if address in LOCAL_NAT64:
        return _ipv4_in_local_nat64(address)

    is_compatible = address in IPV4_COMPATIBLE and address not in NOT_IPV4_COMPATIBLE
    if is_compatible or address in IPV4_MAPPED or address in IPV4_TRANSLATED or address in NAT64:
        return IPv4Address(address.packed[-IPV4_OCTETS:])
    if address.teredo:
        _server, client = address.teredo
        return client
    return address.sixtofour


def _ipv4_in_local_nat64(address: IPv6Address) -> IPv4Address:
    """See RFC 8215, and section 2.2 of RFC 6052.

    The IPv4 address follows a prefix of 48, 56, 64 or 96 bits, and skips the reserved octet. Only zeros come after it.
    """
    octets = address.packed[:RESERVED_OCTET] + address.packed[RESERVED_OCTET + 1 :]
    for prefix_bits in 48, 56, 64:
        start = prefix_bits // 8
        end = start + IPV4_OCTETS
        if not any(octets[end:]):
            return IPv4Address(octets[start:end])
    return IPv4Address(address.packed[-IPV4_OCTETS:])
