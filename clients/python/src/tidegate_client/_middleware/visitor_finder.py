"""Finds the visitor of a request, if no setting names the proxies. Twin of visitor-finder.ts in the library.

A private peer is taken for a proxy, but it passes on the headers that it does not write. A proxy that writes a header
writes it always. So once a real visitor has arrived without one, that header counts as forged from this peer.
Proxies are configured by path, so this holds only for the first segment of that visitor's path.
"""

import os
import posixpath
import re

from .address import ClientAddress, parse_hop
from .known_proxies import CLOUDFLARE_HEADER, CLOUDFLARE_WORKER_HEADER, HOST_HEADERS, find_proxy_kind
from .omissions import Omissions
from .origin import Origin

FORWARDED_FOR = "x-forwarded-for"
HEADERS = (FORWARDED_FOR, "forwarded", "x-real-ip")

MAX_SEGMENT_LENGTH = 64

PUBLIC_PAGE = re.compile(
    r"https://(?:[\w-]+\.)+(?!(?:localhost|local|test|internal|lan|arpa|\d+)(?![\w-]))[\w-]+(?:[:/]|$)", re.I
)
"""A page under a public name: not an IP address, a single word, or a name that developers give their own machine."""
FOR_PARAMETER = re.compile(r"(?:^|;)\s*for=([^;]*)", re.I)

LOOPBACKS = ("127.0.0.1", "::1")


class VisitorFinder:
    """Remembers which headers each private peer omits."""

    def __init__(self) -> None:
        of_host = [header for variable, header in HOST_HEADERS.items() if os.environ.get(variable)]
        self._headers = tuple(dict.fromkeys([*of_host, *HEADERS]))
        self._omissions = Omissions()

    def find(self, origin: Origin) -> ClientAddress:
        """Return the address that counts as the visitor."""
        peer = self._restore_peer(origin)
        kind = find_proxy_kind(peer)
        if kind != "private":
            hops = _read_hops(FORWARDED_FOR, origin.forwarded_for)
            # A known proxy is its own last entry only if the server has taken the peer from there.
            is_listed = kind is not None and origin.forwarded_for.endswith(peer)
            return _trace_hops(hops if is_listed else [*hops, peer], origin)

        if hops := self._read_written_header(peer, origin):
            return _trace_hops([*hops, peer], origin)
        return ClientAddress(peer, "silent" if self._omits(peer, FORWARDED_FOR, origin) else None)

    def _restore_peer(self, origin: Origin) -> str:
        """By default, uvicorn replaces a peer on the loopback by an entry of X-Forwarded-For, even a forged one."""
        if origin.peer not in origin.forwarded_for:
            return origin.peer
        return next((peer for peer in LOOPBACKS if self._omits(peer, FORWARDED_FOR, origin)), origin.peer)

    def _read_written_header(self, peer: str, origin: Origin) -> list[str]:
        """Return the hops in the first header that the peer is not known to omit."""
        for name in self._headers:
            value = origin.header(name)
            if value and not self._omits(peer, name, origin):
                return _read_hops(name, value)
            # A health check or a developer's browser may reach the application past its proxy, but has neither sign.
            if not value and (any(map(origin.header, self._headers)) or _is_from_public_page(origin)):
                self._omissions.record(peer, name, _read_first_segment(origin.path))
        return []

    def _omits(self, peer: str, name: str, origin: Origin) -> bool:
        return bool(self._omissions) and self._omissions.has(peer, name, _read_first_segment(origin.path))


def _read_first_segment(path: str) -> str:
    """Read the path as nginx does to choose a location, so that "/api/../health" has "health"."""
    segment, _, _ = posixpath.normpath(f"/{path}").lstrip("/").partition("/")
    return segment[:MAX_SEGMENT_LENGTH]


def _is_from_public_page(origin: Origin) -> bool:
    """Return whether a browser has sent the request from a public page of the same site."""
    if origin.header("sec-fetch-site") not in ("same-origin", "same-site"):
        return False
    return any(PUBLIC_PAGE.match(origin.header(name)) for name in ("origin", "referer"))


def _trace_hops(hops: list[str], origin: Origin) -> ClientAddress:
    """Walk from the last hop towards the first, as long as a known proxy vouches for the hop before it."""

    def is_address(index: int) -> bool:
        return index >= 0 and parse_hop(hops[index]) is not None

    index = len(hops) - 1
    kind = find_proxy_kind(hops[index])
    # A proxy may write "unknown" for its client. That proxy then counts, because earlier entries may be forged.
    while kind == "private" and is_address(index - 1):
        index -= 1
        kind = find_proxy_kind(hops[index])
    if kind == "google" and is_address(index - 2):
        index -= 2
        kind = find_proxy_kind(hops[index])

    address, depth = hops[index], len(hops) - index
    if kind == "cloudflare":
        visitor = origin.header(CLOUDFLARE_HEADER)
        if parse_hop(visitor) is not None and not origin.header(CLOUDFLARE_WORKER_HEADER):
            return ClientAddress(visitor)
        return ClientAddress(address, "unknown", depth)

    # A proxy that has found the visitor itself, as nginx does with set_real_ip_from, appends that address again.
    has_forwarded = index > 0 and [hop.strip() for hop in hops].index(address.strip()) == index
    return ClientAddress(address, "unknown", depth) if has_forwarded and kind != "private" else ClientAddress(address)


def _read_hops(name: str, value: str) -> list[str]:
    if not value:
        return []
    return _read_forwarded(value) if name == "forwarded" else value.split(",")


def _read_forwarded(value: str) -> list[str]:
    """Return the parameter `for` of each element of RFC 7239."""
    # Quotes are paired from the end, because a visitor may leave one open, to swallow the proxy's element.
    pieces = value.split('"')
    for index in range(len(pieces) - 2, -1, -2):
        pieces[index] = re.sub("[,;]", "", pieces[index])

    matches = map(FOR_PARAMETER.search, "".join(pieces).split(","))
    return [match[1] if match else "unknown" for match in matches]
