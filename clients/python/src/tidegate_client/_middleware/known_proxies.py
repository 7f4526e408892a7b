"""The proxies that need no setting. Twin of known-proxies.ts in the library, which has the sources."""

from ipaddress import ip_network
from typing import Literal

from .address import is_in_ranges, parse_hop

type ProxyKind = Literal["private", "cloudflare", "google"]

RANGES: dict[ProxyKind, str] = {
    "private": """127.0.0.0/8 10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 169.254.0.0/16 100.64.0.0/10
        ::1/128 fc00::/7 fe80::/10""",
    "cloudflare": """173.245.48.0/20 103.21.244.0/22 103.22.200.0/22 103.31.4.0/22 141.101.64.0/18 108.162.192.0/18
        190.93.240.0/20 188.114.96.0/20 197.234.240.0/22 198.41.128.0/17 162.158.0.0/15 104.16.0.0/13 104.24.0.0/14
        172.64.0.0/13 131.0.72.0/22 2400:cb00::/32 2606:4700::/32 2803:f800::/32 2405:b500::/32 2405:8100::/32
        2a06:98c0::/29 2c0f:f248::/32""",
    "google": "35.191.0.0/16 130.211.0.0/22 2600:2d00:1:1::/64",
}
NETWORKS = {kind: [ip_network(text) for text in ranges.split()] for kind, ranges in RANGES.items()}

CLOUDFLARE_HEADER = "cf-connecting-ip"
CLOUDFLARE_WORKER_HEADER = "cf-worker"
"""Anybody's Worker can send from Cloudflare's ranges, and name any visitor. But Cloudflare then adds this header."""

HOST_HEADERS = {"FLY_APP_NAME": "fly-client-ip", "RAILWAY_ENVIRONMENT_ID": "x-real-ip"}
"""The header that comes first, by the variable that its host sets."""


def find_proxy_kind(hop: str) -> ProxyKind | None:
    """Return None for the address of a visitor, and for a text that is no address."""
    address = parse_hop(hop)
    if address is None:
        return None
    return next((kind for kind, networks in NETWORKS.items() if is_in_ranges(address, networks)), None)
